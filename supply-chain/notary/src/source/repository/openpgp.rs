//! The framing of OpenPGP data (RFC 9580): ASCII armour, signature packets and cleartext signatures. There is no cryptography here.
//!
//! Like apt, Quorate takes a signed file apart itself, and has `gpgv` check a detached signature over exactly the bytes that are
//! parsed afterwards. The two can therefore never disagree about which part of a file is signed.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

const TAG_SIGNATURE: u8 = 2;
const TAG_PUBLIC_KEY: u8 = 6;
/// Each one starts a process. Debian uses three.
const MAX_SIGNATURES: usize = 16;

/// The binary keyrings in a file: the file itself, or each of its armoured blocks.
pub(super) fn public_keys(file: &[u8]) -> Result<Vec<Vec<u8>>, &'static str> {
    let starts_with_key = |bytes: &[u8]| packet(bytes).is_some_and(|(tag, _)| tag == TAG_PUBLIC_KEY);
    // `gpg --keyring FILE --import` creates a keybox, which gpgv also reads.
    if starts_with_key(file) || file.get(8..12) == Some(b"KBXf") {
        return Ok(vec![file.to_vec()]);
    }
    let blocks = dearmour(file, "PUBLIC KEY BLOCK")?;
    if blocks.is_empty() || !blocks.iter().all(|block| starts_with_key(block)) {
        return Err("it contains no OpenPGP public key");
    }
    Ok(blocks)
}

/// The packets of an armoured or binary file that holds nothing but signatures.
pub(super) fn signatures(file: &[u8]) -> Result<Vec<Vec<u8>>, &'static str> {
    let binary = match packet(file) {
        Some((TAG_SIGNATURE, _)) => file.to_vec(),
        _ => dearmour(file, "SIGNATURE")?.concat(),
    };
    let (mut rest, mut found) = (&binary[..], Vec::new());
    while found.is_empty() || !rest.is_empty() {
        let Some((TAG_SIGNATURE, length)) = packet(rest) else {
            return Err("it is not a detached OpenPGP signature");
        };
        if found.len() == MAX_SIGNATURES {
            return Err("it has too many signatures");
        }
        found.push(rest[..length].to_vec());
        rest = &rest[length..];
    }
    Ok(found)
}

/// Splits a cleartext signature into the text, in the canonical form that is signed, and the armoured signatures.
pub(super) fn split_cleartext(file: &[u8]) -> Result<(Vec<u8>, &[u8]), &'static str> {
    let mut end = 0;
    let mut lines = file.split_inclusive(|byte| *byte == b'\n').map(|line| {
        let start = end;
        end += line.len();
        let length = line.iter().rposition(|byte| !b" \t\r\n".contains(byte)).map_or(0, |last| last + 1);
        (start, &line[..length])
    });
    if lines.next().is_none_or(|(_, line)| line != b"-----BEGIN PGP SIGNED MESSAGE-----") {
        return Err("it does not start with an OpenPGP cleartext signature");
    }
    if lines.find(|(_, line)| !line.starts_with(b"Hash:")).is_none_or(|(_, line)| !line.is_empty()) {
        return Err("its cleartext signature has an unexpected header");
    }
    let mut text = Vec::new();
    for (start, line) in lines {
        if line == b"-----BEGIN PGP SIGNATURE-----" {
            if !file.trim_ascii_end().ends_with(b"-----END PGP SIGNATURE-----") {
                break;
            }
            return Ok((text.join(&b"\r\n"[..]), &file[start..]));
        }
        text.push(line.strip_prefix(b"- ").unwrap_or(line));
    }
    Err("it does not end with an OpenPGP signature")
}

/// Decodes every block with this label. Text around the blocks is ignored, because many key files begin with a description.
fn dearmour(file: &[u8], label: &str) -> Result<Vec<Vec<u8>>, &'static str> {
    let (begin, end) = (format!("-----BEGIN PGP {label}-----"), format!("-----END PGP {label}-----"));
    let decode = |block: &str| {
        let lines = block.split_once(&end)?.0.lines().map(str::trim);
        let is_header_or_checksum =
            |line: &str| line.contains(':') || (line.starts_with('=') && line.len() == 5);
        STANDARD.decode(lines.filter(|line| !is_header_or_checksum(line)).collect::<String>()).ok()
    };
    let text = String::from_utf8_lossy(file);
    text.split(&begin).skip(1).map(decode).collect::<Option<_>>().ok_or("its ASCII armour is damaged")
}

/// The tag and the total length of the first packet, if it is complete. Keys and signatures always have a definite length.
fn packet(bytes: &[u8]) -> Option<(u8, usize)> {
    let (&first, rest) = bytes.split_first()?;
    let number = |digits: &[u8]| digits.iter().fold(0_u64, |number, digit| number << 8 | u64::from(*digit));
    let (tag, header, body) = match (first >> 6, *rest.first()?) {
        (0b10, _) if first & 3 < 3 => {
            let width = 1 << (first & 3);
            (first >> 2 & 0xf, 1 + width, number(rest.get(..width)?))
        }
        (0b11, length @ ..192) => (first & 0x3f, 2, length.into()),
        (0b11, 192..224) => (first & 0x3f, 3, number(rest.get(..2)?) - (192 << 8) + 192),
        (0b11, 255) => (first & 0x3f, 6, number(rest.get(1..5)?)),
        _ => return None,
    };
    let length = usize::try_from(body).ok()?.checked_add(header)?;
    (length <= bytes.len()).then_some((tag, length))
}
