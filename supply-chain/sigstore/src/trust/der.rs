//! Walks DER without re-encoding it, because signatures cover the original bytes.

use x509_parser::asn1_rs::{Any, FromDer as _};
use x509_parser::prelude::X509Certificate;

pub(super) const INTEGER: u8 = 0x02;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OID: u8 = 0x06;
pub(super) const GENERALIZED_TIME: u8 = 0x18;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;

/// The tag of a constructed field such as `[0]`.
pub(super) const fn context(number: u8) -> u8 {
    0xa0 | number
}

#[derive(Clone, Copy)]
pub(super) struct Element<'a> {
    /// With its tag and length, so never empty.
    pub(super) encoded: &'a [u8],
    content: &'a [u8],
}

impl<'a> Element<'a> {
    /// Reads exactly one element.
    pub(super) fn parse(der: &'a [u8]) -> Option<Self> {
        Self::split(der).filter(|(_, rest)| rest.is_empty()).map(|(element, _)| element)
    }

    fn split(der: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let (rest, any) = Any::from_der(der).ok()?;
        Some((Self { encoded: &der[..der.len() - rest.len()], content: any.data }, rest))
    }

    /// Its content, if it has this tag.
    pub(super) fn content(self, tag: u8) -> Option<&'a [u8]> {
        (self.encoded[0] == tag).then_some(self.content)
    }

    /// The elements in it, if it has this tag.
    pub(super) fn children(self, tag: u8) -> Option<Vec<Self>> {
        let (mut content, mut children) = (self.content(tag)?, Vec::new());
        while !content.is_empty() {
            let (child, rest) = Self::split(content)?;
            children.push(child);
            content = rest;
        }
        Some(children)
    }

    /// The only element in it, if it has this tag.
    pub(super) fn only_child(self, tag: u8) -> Option<Self> {
        Self::parse(self.content(tag)?)
    }

    /// The OID with which a sequence begins, as in an algorithm, an attribute or an extension.
    pub(super) fn leading_oid(self) -> Option<&'a [u8]> {
        Self::split(self.content(SEQUENCE)?)?.0.content(OID)
    }
}

pub(super) fn encode(tag: u8, content: &[u8]) -> Vec<u8> {
    let mut length: Vec<u8> = content.len().to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
    if !(1..0x80).contains(&content.len()) {
        let digits = u8::try_from(length.len()).expect("a length has at most 8 bytes");
        length.insert(0, if digits == 0 { 0 } else { 0x80 | digits });
    }
    [&[tag], length.as_slice(), content].concat()
}

pub(super) fn certificate(der: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(der).ok().filter(|(rest, _)| rest.is_empty()).map(|(_, it)| it)
}
