//! A crit-bit tree in memory, with the hash of every branch.
//!
//! Contract: a tree over *tips* in the order of their keys. A tip ([`Tip`]) is either one leaf, or a complete
//! subtree that is stored elsewhere (a bucket), of which only its hash and one of its keys are known. So the
//! same code is a whole tree in memory, the upper part of a large one, and the inside of one bucket.
//!
//! A tip covers a *region*: all keys that begin with the first `d + 1` bits of its key, where `d` is the branch
//! above it ([`Located`]). For a leaf that means little. For a bucket it says which keys it must hold, and
//! which range to read from the store.
//!
//! From outside every hash is always up to date: changes go through an [`Edit`](super::Edit), which hashes each
//! changed branch once when it ends, however many tips it touched.
//!
//! Memory: 48 bytes per branch, one branch less than tips, and the tips. No key is copied into a branch.
//!
//! An edit of a [`CritTree`] changes any number of tips, and then each changed branch is hashed once.
//!
//! Contract: while tips change, the branches above them are marked dirty. When the edit ends (also by being
//! dropped, on an early return) these branches are hashed from the bottom up, so nobody else ever sees a dirty
//! branch. An operation that fails changes nothing. Keys in order share the upper part of their paths, and its
//! cost.

use super::bits::{BitPrefix, Bits, first_difference};
use super::leaf::{StateLeaf, StateTreeError, branch_hash};
use super::sorted::{SortedBuilder, build_sorted};
use crate::hash::Hash;

/// The end of a path: a leaf, or a complete subtree that is stored elsewhere.
pub trait Tip {
    /// The leaf's key, or any key of the subtree.
    fn key(&self) -> &[u8];
    /// The leaf's or subtree's hash. Called often, so it should be cached.
    fn hash(&self) -> Hash;
}

/// One leaf, with its hash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateTip {
    leaf: StateLeaf,
    hash: Hash,
}

impl StateTip {
    /// Hashes the leaf.
    #[must_use]
    pub fn new(leaf: StateLeaf) -> Self {
        let hash = leaf.hash();
        Self { leaf, hash }
    }

    /// The leaf.
    #[must_use]
    pub const fn leaf(&self) -> &StateLeaf {
        &self.leaf
    }

    /// The leaf, taken out.
    #[must_use]
    pub fn into_leaf(self) -> StateLeaf {
        self.leaf
    }
}

impl Tip for StateTip {
    #[inline]
    fn key(&self) -> &[u8] {
        self.leaf.key()
    }

    #[inline]
    fn hash(&self) -> Hash {
        self.hash
    }
}

/// A node of one [`CritTree`], tip or branch. Valid until the tree is edited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeRef(u32);

impl NodeRef {
    /// Set in the numbers of tips, clear in those of branches.
    const TIP: u32 = 1 << 31;

    /// Tip number `number`.
    pub(super) fn tip(number: usize) -> Result<Self, StateTreeError> {
        let number = u32::try_from(number).ok().filter(|number| number & Self::TIP == 0);
        number.map(|number| Self(number | Self::TIP)).ok_or(StateTreeError::Full)
    }

    /// Branch number `number`. There are fewer branches than tips, and [`NodeRef::tip`] bounds those.
    #[inline]
    pub(super) fn branch(number: usize) -> Self {
        Self(u32::try_from(number).unwrap_or(u32::MAX) & !Self::TIP)
    }

    /// Whether it is a tip, and its number.
    #[inline]
    pub(super) const fn split(self) -> (bool, usize) {
        (self.0 & Self::TIP != 0, (self.0 & !Self::TIP) as usize)
    }
}

/// A branch, and what is known of the subtree below it.
#[derive(Debug, Clone)]
pub(super) struct Branch {
    /// Up to date unless `dirty`, which no branch is outside of an `Edit`.
    pub(super) hash: Hash,
    pub(super) left: NodeRef,
    pub(super) right: NodeRef,
    /// Some tip below, so that a key is at hand. Tips keep their numbers and never leave their subtree.
    pub(super) any: NodeRef,
    pub(super) d: u16,
    /// Something below changed. Then every branch above is dirty, too.
    pub(super) dirty: bool,
}

impl Branch {
    /// The child on this side (`true`: right).
    #[inline]
    pub(super) const fn child(&self, side: bool) -> NodeRef {
        if side { self.right } else { self.left }
    }
}

/// A subtree while it is built.
#[derive(Clone, Copy)]
pub(super) struct Built {
    pub(super) node: NodeRef,
    hash: Hash,
    any: NodeRef,
}

impl Built {
    /// A tip that has its number.
    pub(super) const fn of_tip(node: NodeRef, hash: Hash) -> Self {
        Self { node, hash, any: node }
    }
}

/// A crit-bit tree in memory; see the module documentation.
#[derive(Debug, Clone)]
pub struct CritTree<T> {
    pub(super) branches: Vec<Branch>,
    pub(super) tips: Vec<T>,
    pub(super) root: Option<NodeRef>,
}

impl<T> Default for CritTree<T> {
    fn default() -> Self {
        Self { branches: Vec::new(), tips: Vec::new(), root: None }
    }
}

/// A node of a [`CritTree`], opened.
#[derive(Debug)]
pub enum OpenedRef<'a, T> {
    /// A leaf or a bucket.
    Tip(&'a T),
    /// A branch.
    Branch {
        /// The first bit position at which the keys below do not all agree.
        d: u16,
        /// The keys with bit 0 there.
        left: NodeRef,
        /// The keys with bit 1 there.
        right: NodeRef,
    },
}

/// Where the bits of a key lead in a [`CritTree`]; see [`CritTree::locate`].
#[derive(Debug)]
pub struct Located<'a, T> {
    /// The tip at the end of the path.
    pub tip: &'a T,
    /// What all keys of the tip's region begin with. A bucket holds all keys of the tree that do.
    pub region: BitPrefix<'a>,
    /// The first bit at which the key differs from the tip's; `None` if they are equal.
    pub difference: Option<u16>,
}

impl<T> Located<'_, T> {
    /// Whether the key lies in the tip's region. If not, no tip covers it, and inserting it makes a new branch
    /// at `difference`.
    #[must_use]
    pub fn is_inside(&self) -> bool {
        self.difference.is_none_or(|difference| usize::from(difference) >= self.region.len())
    }
}

impl<T: Tip> CritTree<T> {
    /// A tree without tips.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The tree over these tips, in ascending order of their keys; linear time.
    ///
    /// # Errors
    /// [`StateTreeError::OutOfOrder`] if they are not in order, [`StateTreeError::Full`].
    pub fn from_sorted(tips: impl IntoIterator<Item = T>) -> Result<Self, StateTreeError> {
        let mut tree = Self::new();
        let mut builder = SortedBuilder::new(|d, left, right| join(&mut tree.branches, d, left, right));
        for tip in tips {
            let node = NodeRef::tip(tree.tips.len())?;
            builder.push(tip.key(), Built::of_tip(node, tip.hash()))?;
            tree.tips.push(tip);
        }
        let root = builder.finish();
        tree.root = root.map(|built| built.node);
        Ok(tree)
    }

    /// Number of tips.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.tips.len()
    }

    /// Whether there are no tips.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.tips.is_empty()
    }

    /// The root hash; 32 zero bytes without tips.
    #[must_use]
    pub fn root_hash(&self) -> Hash {
        self.root.map_or(Hash::ZERO, |root| self.node_hash(root))
    }

    /// The whole tree as a node; `None` without tips.
    #[must_use]
    pub const fn root_node(&self) -> Option<NodeRef> {
        self.root
    }

    /// A node's hash.
    #[must_use]
    pub fn node_hash(&self, node: NodeRef) -> Hash {
        match node.split() {
            (true, tip) => self.tip_at(tip).hash(),
            (false, branch) => self.branch_at(branch).hash,
        }
    }

    /// What a node is made of.
    #[must_use]
    pub fn open_node(&self, node: NodeRef) -> OpenedRef<'_, T> {
        match node.split() {
            (true, tip) => OpenedRef::Tip(self.tip_at(tip)),
            (false, branch) => {
                let Branch { d, left, right, .. } = *self.branch_at(branch);
                OpenedRef::Branch { d, left, right }
            }
        }
    }

    /// The key of some tip at or below a node; constant time.
    #[must_use]
    pub fn key_below_node(&self, node: NodeRef) -> &[u8] {
        let any = match node.split() {
            (true, _) => node,
            (false, branch) => self.branch_at(branch).any,
        };
        self.tip_at(any.split().1).key()
    }

    /// Where the bits of a key lead; `None` in a tree without tips.
    #[must_use]
    pub fn locate(&self, key: &[u8]) -> Option<Located<'_, T>> {
        let (tip, above) = self.descend(self.root?, key);
        let tip = self.tip_at(tip);
        let region = BitPrefix::of(tip.key(), above.map_or(0, |d| usize::from(d).saturating_add(1)));
        Some(Located { tip, region, difference: first_difference(key, tip.key()) })
    }

    /// The tip with exactly this key.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&T> {
        let tip = self.tip_at(self.descend(self.root?, key).0);
        (tip.key() == key).then_some(tip)
    }

    /// All tips in the order of their keys.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        let mut stack: Vec<NodeRef> = self.root.into_iter().collect();
        std::iter::from_fn(move || {
            loop {
                match stack.pop()?.split() {
                    (true, tip) => return Some(self.tip_at(tip)),
                    (false, branch) => {
                        let branch = self.branch_at(branch);
                        stack.extend([branch.right, branch.left]);
                    }
                }
            }
        })
    }

    /// Splits the tree into its largest subtrees of at most `max` tips (at least 1), in key order, each as its
    /// tips in key order. A bucket that grew too large is split this way, and
    /// [`Edit::replace`](super::Edit::replace) puts the parts in its place.
    #[must_use]
    pub fn into_parts(self, max: usize) -> Vec<Vec<T>> {
        let mut counts = vec![0_usize; self.branches.len()];
        let count = |counts: &[usize], node: NodeRef| match node.split() {
            (true, _) => 1,
            (false, branch) => counts.get(branch).copied().unwrap_or_default(),
        };
        for id in self.preorder().into_iter().rev() {
            let branch = self.branch_at(id);
            let sum = count(&counts, branch.left).saturating_add(count(&counts, branch.right));
            if let Some(slot) = counts.get_mut(id) {
                *slot = sum;
            }
        }
        // Tip numbers of each part, in key order. A part begins at the topmost subtree that is small enough.
        let mut parts: Vec<Vec<usize>> = Vec::new();
        let mut stack: Vec<(NodeRef, bool)> = self.root.map(|root| (root, true)).into_iter().collect();
        while let Some((node, may_begin)) = stack.pop() {
            let begins = may_begin && count(&counts, node) <= max.max(1);
            if begins {
                parts.push(Vec::new());
            }
            match node.split() {
                (true, tip) => {
                    if let Some(part) = parts.last_mut() {
                        part.push(tip);
                    }
                }
                (false, branch) => {
                    let branch = self.branch_at(branch);
                    let below = may_begin && !begins;
                    stack.extend([(branch.right, below), (branch.left, below)]);
                }
            }
        }
        let mut tips: Vec<Option<T>> = self.tips.into_iter().map(Some).collect();
        let mut take = |tip: usize| tips.get_mut(tip).and_then(Option::take);
        parts.into_iter().map(|part| part.into_iter().filter_map(&mut take).collect()).collect()
    }

    /// All branches, parents before children.
    fn preorder(&self) -> Vec<usize> {
        let mut order = Vec::with_capacity(self.branches.len());
        let mut stack: Vec<NodeRef> = self.root.into_iter().collect();
        while let Some(node) = stack.pop() {
            if let (false, id) = node.split() {
                order.push(id);
                let branch = self.branch_at(id);
                stack.extend([branch.right, branch.left]);
            }
        }
        order
    }

    /// Number of the tip to which a key's bits lead from the root, and the depth of the branch above it.
    pub(super) fn descend(&self, root: NodeRef, key: &[u8]) -> (usize, Option<u16>) {
        let bits = Bits::of_key(key);
        let (mut node, mut above) = (root, None);
        loop {
            match node.split() {
                (true, tip) => return (tip, above),
                (false, branch) => {
                    let branch = self.branch_at(branch);
                    above = Some(branch.d);
                    node = branch.child(bits.bit(usize::from(branch.d)) == Some(true));
                }
            }
        }
    }

    #[expect(
        clippy::indexing_slicing,
        reason = "branches are never removed, and only this tree numbers them"
    )]
    pub(super) fn branch_at(&self, number: usize) -> &Branch {
        &self.branches[number]
    }

    #[expect(
        clippy::indexing_slicing,
        reason = "branches are never removed, and only this tree numbers them"
    )]
    pub(super) fn branch_at_mut(&mut self, number: usize) -> &mut Branch {
        &mut self.branches[number]
    }

    #[expect(clippy::indexing_slicing, reason = "tips are never removed, and only this tree numbers them")]
    pub(super) fn tip_at(&self, number: usize) -> &T {
        &self.tips[number]
    }
}

/// Adds the hashed branch over two subtrees.
pub(super) fn join(branches: &mut Vec<Branch>, d: u16, left: Built, right: Built) -> Built {
    let hash = branch_hash(d, &left.hash, &right.hash);
    let node = NodeRef::branch(branches.len());
    branches.push(Branch { hash, left: left.node, right: right.node, any: left.any, d, dirty: false });
    Built { node, hash, any: left.any }
}

/// A change in progress of a [`CritTree`]; made by [`CritTree::edit`].
#[derive(Debug)]
pub struct Edit<'a, T: Tip> {
    tree: &'a mut CritTree<T>,
}

/// The position of a node: below a branch on one side, or at the root (`None`).
type Link = Option<(usize, bool)>;

impl<T: Tip> Edit<'_, T> {
    /// Inserts a tip. If there is one with the same key, it is replaced and returned.
    ///
    /// If tips are subtrees that are stored elsewhere, call [`Edit::locate`] first: a key inside a tip's region
    /// belongs *into* that subtree, and the tip must be [replaced](Edit::replace).
    ///
    /// # Errors
    /// [`StateTreeError::Full`].
    pub fn insert(&mut self, tip: T) -> Result<Option<T>, StateTreeError> {
        let added = NodeRef::tip(self.tree.tips.len())?;
        let Some(root) = self.tree.root else {
            self.tree.tips.push(tip);
            self.tree.root = Some(added);
            return Ok(None);
        };
        let (at, _) = self.tree.descend(root, tip.key());
        let difference = first_difference(tip.key(), self.tree.tip_at(at).key());
        let (link, below) = self.mark(root, tip.key(), difference);
        let Some(d) = difference else {
            return Ok(self.tree.tips.get_mut(at).map(|old| std::mem::replace(old, tip)));
        };
        let side = Bits::of_key(tip.key()).bit(usize::from(d)) == Some(true);
        let (left, right) = if side { (below, added) } else { (added, below) };
        self.tree.tips.push(tip);
        let node = NodeRef::branch(self.tree.branches.len());
        let (hash, dirty) = (Hash::ZERO, true);
        self.tree.branches.push(Branch { hash, left, right, any: added, d, dirty });
        self.hang(link, node);
        Ok(None)
    }

    /// Replaces the tip that `key` leads to by one or more tips, in ascending order of their keys: a subtree
    /// that changed, or that was split.
    ///
    /// # Errors
    /// [`StateTreeError::OutsideRegion`] if one of them is not in the region of the old tip,
    /// [`StateTreeError::OutOfOrder`], [`StateTreeError::NothingToReplace`], [`StateTreeError::Full`].
    pub fn replace(&mut self, key: &[u8], tips: Vec<T>) -> Result<(), StateTreeError> {
        let root = self.tree.root.ok_or(StateTreeError::NothingToReplace)?;
        let (at, above) = self.tree.descend(root, key);
        NodeRef::tip(self.tree.tips.len().saturating_add(tips.len()))?;
        let bits = above.map_or(0, |d| usize::from(d).saturating_add(1));
        let region = BitPrefix::of(self.tree.tip_at(at).key(), bits);
        if tips.iter().any(|tip| region.compare(Bits::of_key(tip.key())).is_ne()) {
            return Err(StateTreeError::OutsideRegion { bits });
        }
        build_sorted(tips.iter().map(|tip| (tip.key(), ())), |_, (), ()| ())?
            .ok_or(StateTreeError::NothingToReplace)?;
        let (link, _) = self.mark(root, key, None);
        let node = self.graft(at, tips)?;
        self.hang(link, node);
        Ok(())
    }

    /// Where the bits of a key lead among the present tips.
    #[must_use]
    pub fn locate(&self, key: &[u8]) -> Option<Located<'_, T>> {
        self.tree.locate(key)
    }

    /// Ends the edit and gives the new root hash. Dropping the edit ends it, too.
    #[must_use]
    pub fn finish(self) -> Hash {
        self.tree.rehash();
        self.tree.root_hash()
    }

    /// Marks the branches above `limit` on the path of a key (all of them without a limit). Gives the node that
    /// the path reaches there, and its position.
    fn mark(&mut self, root: NodeRef, key: &[u8], limit: Option<u16>) -> (Link, NodeRef) {
        let bits = Bits::of_key(key);
        let (mut link, mut node) = (None, root);
        loop {
            let (false, id) = node.split() else {
                return (link, node);
            };
            let branch = self.tree.branch_at_mut(id);
            if limit.is_some_and(|limit| branch.d >= limit) {
                return (link, node);
            }
            branch.dirty = true;
            let side = bits.bit(usize::from(branch.d)) == Some(true);
            link = Some((id, side));
            node = branch.child(side);
        }
    }

    /// Puts a node at the position of another.
    fn hang(&mut self, link: Link, node: NodeRef) {
        match link {
            None => self.tree.root = Some(node),
            Some((id, true)) => self.tree.branch_at_mut(id).right = node,
            Some((id, false)) => self.tree.branch_at_mut(id).left = node,
        }
    }

    /// Builds the subtree over sorted tips. The first of them takes the number `at`, because branches above may
    /// refer to it as a tip below them.
    fn graft(&mut self, at: usize, tips: Vec<T>) -> Result<NodeRef, StateTreeError> {
        let tree = &mut *self.tree;
        let mut builder = SortedBuilder::new(|d, left, right| join(&mut tree.branches, d, left, right));
        for (number, tip) in tips.into_iter().enumerate() {
            let node = NodeRef::tip(if number == 0 { at } else { tree.tips.len() })?;
            builder.push(tip.key(), Built::of_tip(node, tip.hash()))?;
            match tree.tips.get_mut(at) {
                Some(slot) if number == 0 => *slot = tip,
                _ => tree.tips.push(tip),
            }
        }
        builder.finish().map(|built| built.node).ok_or(StateTreeError::NothingToReplace)
    }
}

impl<T: Tip> Drop for Edit<'_, T> {
    fn drop(&mut self) {
        self.tree.rehash();
    }
}

impl<T: Tip> CritTree<T> {
    /// Begins a change. All hashes are up to date again when the edit ends.
    pub fn edit(&mut self) -> Edit<'_, T> {
        Edit { tree: self }
    }

    /// Hashes the dirty branches, children before parents.
    fn rehash(&mut self) {
        let dirty = |tree: &Self, node: NodeRef| match node.split() {
            (false, id) if tree.branch_at(id).dirty => Some(id),
            _ => None,
        };
        let mut order: Vec<usize> = self.root.and_then(|root| dirty(self, root)).into_iter().collect();
        let mut next = 0;
        while let Some(&id) = order.get(next) {
            let branch = self.branch_at(id);
            let children = [dirty(self, branch.left), dirty(self, branch.right)];
            order.extend(children.into_iter().flatten());
            next = next.saturating_add(1);
        }
        for id in order.into_iter().rev() {
            let branch = self.branch_at(id);
            let hash = branch_hash(branch.d, &self.node_hash(branch.left), &self.node_hash(branch.right));
            let branch = self.branch_at_mut(id);
            branch.hash = hash;
            branch.dirty = false;
        }
    }
}
