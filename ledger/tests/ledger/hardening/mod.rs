//! A dishonest leader can put any request into a block. In a hardened cluster, the transition function rejects those that lack
//! authority.

mod cluster;
mod enabling;
mod members;
mod records;
mod seals;
mod writes;
