//! CycloneDX as XML. Tools and ancestors are `component` elements too, so an element counts by where it stands.

use std::error::Error;

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};

use super::component::Component;
use super::error::SbomError;

/// What an open element is. The numbers are places in the list of components.
#[derive(Clone, Copy)]
enum Open {
    Bom,
    Metadata,
    Subject,
    Components,
    Component(usize),
    Field(usize, fn(&mut Component) -> Option<&mut String>),
    Hashes(usize),
    Other,
}

pub(super) fn read(text: &str) -> Result<Vec<Component>, SbomError> {
    let mut reader = Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    components(&mut reader).map_err(|error| {
        let read =
            text.trim_end().bytes().take(usize::try_from(reader.buffer_position()).unwrap_or(usize::MAX));
        SbomError::Xml { line: read.filter(|byte| *byte == b'\n').count() + 1, problem: error.to_string() }
    })
}

fn components(reader: &mut Reader<&[u8]>) -> Result<Vec<Component>, Box<dyn Error>> {
    let (mut components, mut open, mut has_ended) = (Vec::new(), Vec::new(), false);
    loop {
        let event = reader.read_event()?;
        let field = match open.last() {
            Some(Open::Field(place, field)) => field(&mut components[*place]),
            _ => None,
        };
        match (event, field) {
            (Event::Start(element), _) => open.push(begin(open.last().copied(), &element, &mut components)?),
            (Event::End(_), _) => has_ended = matches!(open.pop(), Some(Open::Bom)),
            (Event::Text(text), Some(field)) => field.push_str(&text.decode()?),
            (Event::CData(text), Some(field)) => field.push_str(&text.decode()?),
            (Event::GeneralRef(name), Some(field)) => {
                field.push_str(&unescape(&format!("&{};", name.decode()?))?)
            }
            (Event::Eof, _) if has_ended && open.is_empty() => return Ok(components),
            (Event::Eof, _) => return Err("it ends before </bom>".into()),
            _ => {}
        }
    }
}

fn begin(
    parent: Option<Open>,
    element: &BytesStart<'_>,
    components: &mut Vec<Component>,
) -> Result<Open, Box<dyn Error>> {
    Ok(match (parent, element.local_name().as_ref()) {
        (None, b"bom") => Open::Bom,
        (None, _) => return Err("it is XML that does not begin with <bom>".into()),
        (Some(Open::Bom), b"metadata") => Open::Metadata,
        (Some(Open::Metadata), b"component") => Open::Subject,
        (Some(Open::Bom | Open::Subject | Open::Component(_)), b"components") => Open::Components,
        (Some(Open::Components), b"component") => {
            components.push(Component::default());
            Open::Component(components.len() - 1)
        }
        (Some(Open::Component(place)), b"group") => Open::Field(place, |it| Some(&mut it.group)),
        (Some(Open::Component(place)), b"name") => Open::Field(place, |it| Some(&mut it.name)),
        (Some(Open::Component(place)), b"version") => Open::Field(place, |it| Some(&mut it.version)),
        (Some(Open::Component(place)), b"purl") => Open::Field(place, |it| Some(&mut it.purl)),
        (Some(Open::Component(place)), b"hashes") => Open::Hashes(place),
        (Some(Open::Hashes(place)), b"hash") => {
            let algorithm = element.try_get_attribute("alg")?.ok_or("a hash names no algorithm")?;
            components[place]
                .hashes
                .push((String::from_utf8_lossy(&algorithm.value).into_owned(), String::new()));
            Open::Field(place, |it| it.hashes.last_mut().map(|(_, value)| value))
        }
        _ => Open::Other,
    })
}
