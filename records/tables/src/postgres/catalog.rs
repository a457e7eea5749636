//! Reads what the system catalogs say about the captured tables and their publication.

use std::collections::BTreeMap;

use serde::Deserialize;
use tokio_postgres::Client;

use crate::definition::{Column, Definition, Mark};
use crate::error::Error;
use crate::name::TableName;

#[derive(Debug, Default, PartialEq, Deserialize)]
pub(crate) struct Catalog {
    pub(crate) recent_xid: i64,
    pub(crate) publication: Option<Publication>,
    /// In the order of the request. A name that is missing, or belongs to a view, has `None`.
    pub(crate) tables: Vec<Option<Table>>,
}

#[derive(Debug, PartialEq, Deserialize)]
pub(crate) struct Publication {
    oid: u32,
    xmin: String,
    /// Whether it publishes every kind of change, under the name of each partition. Otherwise a truncated partition would be lost.
    pub(crate) publishes_all: bool,
    pub(crate) is_owner: bool,
    /// Their quoted names by OID.
    pub(crate) tables: BTreeMap<u32, String>,
}

#[derive(Debug, PartialEq, Deserialize)]
pub(crate) struct Table {
    pub(crate) oid: u32,
    pub(crate) is_owner: bool,
    pub(crate) is_readable: bool,
    pub(crate) has_policies: bool,
    pub(crate) membership: Option<Membership>,
    key: Vec<i16>,
    pub(crate) attributes: Vec<Attribute>,
    labels: Vec<Label>,
    /// The table itself, its partitions and the tables that inherit from it.
    pub(crate) members: Vec<Member>,
}

#[derive(Debug, PartialEq, Deserialize)]
pub(crate) struct Membership {
    oid: u32,
    xmin: String,
    pub(crate) is_filtered: bool,
}

#[derive(Debug, PartialEq, Deserialize)]
pub(crate) struct Attribute {
    pub(crate) number: i16,
    pub(crate) name: String,
    type_name: String,
    is_virtual: bool,
    /// The OID of the expression of a generated column. Only some versions can stream such columns, so none is recorded.
    pub(crate) expression: Option<u32>,
}

#[derive(Debug, PartialEq, Deserialize)]
struct Label {
    oid: u32,
    xmin: String,
    about: String,
}

#[derive(Debug, PartialEq, Deserialize)]
pub(crate) struct Member {
    pub(crate) oid: u32,
    /// Quoted.
    pub(crate) name: String,
    /// Of the row that attaches it; `None` for the table itself.
    xmin: Option<String>,
    has_rows: bool,
    is_streamed: bool,
    has_full_identity: bool,
}

impl Catalog {
    pub(crate) async fn read(
        client: &Client,
        tables: &[&TableName],
        publication: &str,
    ) -> Result<Self, Error> {
        let (schemas, names): (Vec<_>, Vec<_>) = tables.iter().map(|it| (&it.schema, &it.name)).unzip();
        let row = client.query_one(include_str!("catalog.sql"), &[&schemas, &names, &publication]).await?;
        serde_json::from_str(row.try_get(0)?).map_err(|_| Error::Protocol("description of the tables"))
    }
}

impl Table {
    /// The members whose updates and deletions do not send the whole old row.
    pub(crate) fn without_full_identity(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|it| it.is_streamed && !it.has_full_identity)
    }

    /// The members whose changes never reach the stream.
    pub(crate) fn unstreamed(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|it| it.has_rows && !it.is_streamed)
    }

    /// While a table with a virtual generated column and a full replica identity is published, PostgreSQL refuses its updates.
    pub(crate) fn virtual_column(&self) -> Option<&str> {
        self.attributes.iter().find(|it| it.is_virtual).map(|it| it.name.as_str())
    }

    pub(crate) fn is_partitioned(&self) -> bool {
        self.members.iter().any(|it| !it.has_rows)
    }

    pub(crate) fn columns(&self, excluded: &[String]) -> Vec<Column> {
        let captured =
            self.attributes.iter().filter(|it| it.expression.is_none() && !excluded.contains(&it.name));
        captured.map(|it| Column { name: it.name.clone(), type_name: it.type_name.clone() }).collect()
    }

    pub(crate) fn key(&self) -> Vec<String> {
        let name =
            |number: &i16| self.attributes.iter().find(|it| it.number == *number).map(|it| it.name.clone());
        self.key.iter().filter_map(name).collect()
    }

    pub(crate) fn definition(
        &self,
        publication: Option<&Publication>,
        excluded: Vec<String>,
        append_only: bool,
    ) -> Definition {
        let mut blind_spots = Vec::from_iter(self.unstreamed().map(|it| {
            format!("{} is unlogged, foreign or a child table, so its changes are not captured", it.name)
        }));
        blind_spots.extend(
            self.virtual_column()
                .map(|it| format!("it cannot be published with the virtual generated column {it}")),
        );
        let is_published = self.membership.as_ref().is_some_and(|it| !it.is_filtered);
        if !is_published || !publication.is_some_and(|it| it.publishes_all) {
            blind_spots.push("the publication does not publish all its changes".to_owned());
        }
        let marks = self.marks(publication);
        Definition {
            columns: self.columns(&excluded),
            key: self.key(),
            excluded,
            append_only,
            marks,
            blind_spots,
        }
    }

    fn marks(&self, publication: Option<&Publication>) -> BTreeMap<String, Mark> {
        let mut marks = BTreeMap::new();
        let mut add = |kind: &str, oid: u32, about: String, xmin: &str| {
            marks.insert(format!("{kind} {oid}"), Mark { about, xmin: xmin.to_owned() });
        };
        // `GRANT` and `VACUUM FULL` write the table's own row, so only its identity counts.
        add("table", self.oid, "the table".to_owned(), "");
        if let Some(it) = publication {
            add("publication", it.oid, "the publication".to_owned(), &it.xmin);
        }
        if let Some(it) = &self.membership {
            add("membership", it.oid, "its entry in the publication".to_owned(), &it.xmin);
        }
        for Member { oid, name, xmin, .. } in &self.members {
            xmin.iter().for_each(|xmin| {
                add("partition", *oid, format!("the attachment of the partition {name}"), xmin)
            });
        }
        self.labels.iter().for_each(|it| add("label", it.oid, it.about.clone(), &it.xmin));
        for Attribute { name, expression, .. } in &self.attributes {
            expression
                .iter()
                .for_each(|oid| add("expression", *oid, format!("the generated column {name}"), ""));
        }
        marks
    }
}
