//! Records that a person has accepted what a comparison found.
//!
//! A table whose rows differ gets a new baseline from the snapshot that was shown, so a later edit is not accepted with it.

use std::collections::BTreeSet;

use crate::compare::Comparison;
use crate::error::Error;
use crate::format::{Action, Baseline, Change, Kind, Placeholder, Unit};
use crate::history::{Draft, History};
use crate::name::TableName;
use crate::report::{Finding, Group, TableSummary, kinds};
use crate::row::{Encoded, Row};

/// How many lines of the report an acceptance keeps.
const SHOWN: usize = 500;

impl Comparison {
    /// Fails if an acceptance would not end the findings.
    pub fn check_acceptable(&self) -> Result<(), Error> {
        if let Some(why) = self.report.not_compared {
            return Err(Error::NotCompared(why));
        }
        match self.report.findings.iter().find(|it| it.kind == kinds::INCOMPLETE) {
            Some(finding) => Err(Error::Refused(format!("this must be fixed first: {}", finding.summary()))),
            None => Ok(()),
        }
    }
}

impl History {
    /// Accepts the last comparison. It needs the role `notary`, and another principal than the capture's. With `renews_all`, every table gets a
    /// new baseline, so that earlier ledgers of the trail are no longer needed. Returns the tables that got one.
    pub async fn accept(
        &mut self,
        comparison: &Comparison,
        reason: &str,
        renews_all: bool,
    ) -> Result<Vec<TableName>, Error> {
        comparison.check_acceptable()?;
        let (mut draft, mut baselines) = (self.draft(), Vec::new());
        for TableSummary { table: name, differing, .. } in &comparison.report.tables {
            let table = self.table(name)?;
            let Some((definition, snapshot)) = table.active().zip(comparison.snapshot.clone()) else {
                continue;
            };
            if renews_all
                || *differing > 0
                || table.has_moved
                || table.baseline.as_ref().is_none_or(|it| it.key != definition.key)
            {
                let unit = self.write_rows(name, &definition.key, &mut draft).await?;
                let era = self.state.position.as_ref().map_or(0, |it| it.era);
                baselines.push(Baseline {
                    table: name.clone(),
                    unit,
                    key: definition.key.clone(),
                    era,
                    snapshot,
                });
            }
        }
        let mut shown: Vec<_> = comparison.report.findings.iter().map(Finding::summary).collect();
        shown.dedup();
        shown.truncate(SHOWN);
        shown.extend(comparison.report.groups.iter().take(SHOWN).map(Group::summary));
        let renewed = baselines.iter().map(|it| it.table.clone()).collect();
        let through = self.state.cursor.clone();
        self.decide(
            draft,
            reason,
            Action::Acceptance { through, baselines, erased: comparison.unlisted_erasures.clone(), shown },
        )
        .await?;
        Ok(renewed)
    }

    /// A row that was erased is not recorded again.
    async fn write_rows(&self, name: &TableName, key: &[String], draft: &mut Draft) -> Result<Unit, Error> {
        let connection = self.connection()?;
        let placeholders = format!("SELECT id {} AND row IS NULL", self.entries_at(name, self.state.step));
        let erased: BTreeSet<i64> =
            connection.prepare(&placeholders)?.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
        let mut statement = connection.prepare("SELECT id, part, row FROM temp.live WHERE name = ?")?;
        let (mut rows, mut unit) = (statement.query([name.to_string()])?, Draft::new_unit()?);
        while let Some(live) = rows.next()? {
            let (partition, row): (_, Row) =
                (live.get(1)?, serde_json::from_str(&live.get::<_, String>(2)?)?);
            if erased.contains(&live.get(0)?) {
                let Encoded { id, digest, .. } = Encoded::new(&row, key);
                let placeholder =
                    Placeholder { id, digest: hex::encode(digest), is_negative: false, partition };
                draft.add(&mut unit, Kind::Erased, name, &placeholder).await?;
            } else {
                draft.add(&mut unit, Kind::Baseline, name, &Change { row, was: None, partition }).await?;
            }
        }
        Ok(unit)
    }
}
