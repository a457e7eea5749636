//! CycloneDX as XML. Tools and ancestors are `component` elements too, so an element counts by where it stands.

use std::error::Error;

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};
use quick_xml::parser::{ElementParser, Parser as _};

use super::component::{self, Component, ExternalReference, has_package_property};
use super::error::SbomError;
use super::listing::Listing;
use crate::allowance::{self, Heap as _, Limit};

/// What an open element is. The numbers are places in the list of components.
#[derive(Clone, Copy)]
enum Open {
    Bom,
    Metadata,
    Components,
    Component(usize),
    /// An element whose text is passed to the function when it ends.
    Field(usize, fn(&mut Component, &mut ExternalReference, String)),
    Hashes(usize),
    References(usize),
    Reference(usize),
    ReferenceHashes(usize),
    Evidence(usize),
    Identity(usize),
    Properties(usize),
    Other,
}

#[derive(Default)]
struct Bom {
    components: Vec<Component>,
    /// The places of the components that are subjects. There are several if documents were concatenated.
    subjects: Vec<usize>,
    /// The external reference that is open.
    reference: ExternalReference,
    /// What the parser held when the last component began.
    held_before: usize,
}

pub(super) fn read(text: &str) -> Result<Listing, SbomError> {
    let mut reader = Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    let Bom { mut components, subjects, .. } = parse(&mut reader).map_err(|error| {
        let read =
            text.trim_end().bytes().take(usize::try_from(reader.buffer_position()).unwrap_or(usize::MAX));
        SbomError::Xml { line: read.filter(|byte| *byte == b'\n').count() + 1, problem: error.to_string() }
    })?;
    let mut places = 0_usize..;
    let is_subject =
        |_: &mut Component| places.next().is_some_and(|place| subjects.binary_search(&place).is_ok());
    let subjects = components.extract_if(.., is_subject).collect();
    Ok(Listing { format: "CycloneDX", components, subjects })
}

/// Reads an event. It charges each element that begins, and the caller releases its [`open_size`] when it ends.
pub(super) fn next_event<'a>(reader: &mut Reader<&'a [u8]>) -> Result<Event<'a>, Box<dyn Error>> {
    // The reader copies the name in a tag before it returns, so the tag is measured first.
    if let Some(start @ [b'<', second, ..]) = reader.get_ref().get(..Limit::XML)
        && !matches!(second, b'!' | b'?')
        && ElementParser::default().feed(start).is_none()
    {
        return Err(allowance::exceed(Limit::Xml).into());
    }
    let event = reader.read_event()?;
    if let Event::Start(element) = &event {
        allowance::spend(open_size(element.name().as_ref()))?;
    }
    Ok(event)
}

/// What the reader and its caller hold for an open element.
pub(super) const fn open_size(name: &str) -> usize {
    160 + 4 * name.len()
}

fn parse(reader: &mut Reader<&[u8]>) -> Result<Bom, Box<dyn Error>> {
    let (mut bom, mut open, mut has_ended, mut field) = (Bom::default(), Vec::new(), false, String::new());
    loop {
        let is_in_field = matches!(open.last(), Some(Open::Field(..)));
        match next_event(reader)? {
            Event::Start(element) => {
                let opened = bom.begin(open.last().copied(), &element)?;
                if !matches!(opened, Open::Other) {
                    // It may add its attributes to the lists of a component.
                    allowance::spend(256 + 2 * element.len())?;
                }
                open.push(opened);
            }
            Event::End(element) => {
                let ended = open.pop();
                has_ended = matches!(ended, Some(Open::Bom));
                bom.end(ended, &mut field)?;
                allowance::release(open_size(element.name().as_ref()));
            }
            Event::Text(text) if is_in_field => field.push_str(admit(&field, &text)?),
            Event::CData(text) if is_in_field => field.push_str(admit(&field, &text)?),
            Event::GeneralRef(name) if is_in_field => {
                let reference = format!("&{};", admit(&field, &name)?);
                field.push_str(&unescape(&reference)?);
            }
            Event::Eof if has_ended && open.is_empty() => return Ok(bom),
            Event::Eof => return Err("it ends before </bom>".into()),
            _ => {}
        }
    }
}

/// Charges more text of a field. A package URL is stored twice, in strings that have spare capacity.
fn admit<'a>(field: &str, text: &'a str) -> Result<&'a str, Limit> {
    if field.len() + text.len() > Limit::XML {
        return Err(allowance::exceed(Limit::Xml));
    }
    allowance::spend(3 * text.len()).map(|()| text)
}

impl Bom {
    fn end(&mut self, ended: Option<Open>, field: &mut String) -> Result<(), Limit> {
        match ended {
            Some(Open::Field(place, set)) => {
                set(&mut self.components[place], &mut self.reference, std::mem::take(field));
            }
            Some(Open::Reference(place)) => {
                self.components[place].add_external_reference(std::mem::take(&mut self.reference));
            }
            // Unless it contains other components, its actual size replaces the estimates for its elements.
            Some(Open::Component(place)) if place + 1 == self.components.len() => {
                self.components[place].compact();
                allowance::settle(self.held_before + self.components[place].heap())?;
            }
            _ => {}
        }
        Ok(())
    }

    fn begin(&mut self, parent: Option<Open>, element: &BytesStart<'_>) -> Result<Open, Box<dyn Error>> {
        Ok(match (parent, element.local_name().as_ref()) {
            (None, "bom") => Open::Bom,
            (None, _) => return Err("it is XML that does not begin with <bom>".into()),
            (Some(Open::Bom), "metadata") => Open::Metadata,
            (Some(Open::Bom | Open::Component(_)), "components") => Open::Components,
            (Some(Open::Metadata | Open::Components), "component") => {
                let place = self.components.len();
                self.subjects.extend(matches!(parent, Some(Open::Metadata)).then_some(place));
                let other_id = attribute(element, "bom-ref").unwrap_or_default();
                component::add(&mut self.components, Component { other_id, ..Component::default() })?;
                self.held_before = allowance::held();
                self.components[place].add_type(&attribute(element, "type").unwrap_or_default());
                Open::Component(place)
            }
            (Some(Open::Component(place)), name) => in_component(place, name),
            (Some(Open::Hashes(place)), "hash") => {
                let algorithm = element.try_get_attribute("alg")?.ok_or("a hash names no algorithm")?;
                let algorithm = algorithm.value.into_owned();
                self.components[place].hashes.push((algorithm, String::new()));
                Open::Field(place, |it, _, text| set_last_hash(&mut it.hashes, text))
            }
            (Some(Open::References(place)), "reference") => {
                self.reference.kind = attribute(element, "type").unwrap_or_default();
                Open::Reference(place)
            }
            (Some(Open::Reference(place)), "url") => Open::Field(place, |_, it, text| it.url = text),
            (Some(Open::Reference(place)), "hashes") => Open::ReferenceHashes(place),
            (Some(Open::ReferenceHashes(place)), "hash") => {
                self.reference.hashes.push((attribute(element, "alg").unwrap_or_default(), String::new()));
                Open::Field(place, |_, it, text| set_last_hash(&mut it.hashes, text))
            }
            (Some(Open::Evidence(place)), "identity") => Open::Identity(place),
            (Some(Open::Identity(place)), "concludedValue") => {
                Open::Field(place, |it, _, text| it.references.push(text))
            }
            (Some(Open::Properties(place)), "property") => {
                let name = attribute(element, "name").unwrap_or_default();
                if !self.components[place].is_image() && !has_package_property(&name) {
                    return Ok(Open::Other);
                }
                self.components[place].properties.push(name + ": ");
                Open::Field(place, |it, _, text| {
                    it.properties.last_mut().into_iter().for_each(|it| *it += &text)
                })
            }
            _ => Open::Other,
        })
    }
}

fn in_component(place: usize, name: &str) -> Open {
    match name {
        "group" => Open::Field(place, |it, _, text| it.group += &text),
        "name" => Open::Field(place, |it, _, text| it.name += &text),
        "version" => Open::Field(place, |it, _, text| it.version += &text),
        "purl" => Open::Field(place, |it, _, text| {
            it.purl += &text;
            it.references.push(text);
        }),
        "omniborId" | "swhid" => Open::Field(place, |it, _, text| it.references.push(text)),
        "hashes" => Open::Hashes(place),
        "externalReferences" => Open::References(place),
        "evidence" => Open::Evidence(place),
        "properties" => Open::Properties(place),
        _ => Open::Other,
    }
}

fn set_last_hash(hashes: &mut [(String, String)], text: String) {
    if let Some((_, value)) = hashes.last_mut() {
        *value = text;
    }
}

/// Returns `None` if the attribute is absent or malformed.
fn attribute(element: &BytesStart<'_>, name: &str) -> Option<String> {
    let value = element.try_get_attribute(name).ok()??.value;
    Some(unescape(&value).ok()?.into_owned())
}
