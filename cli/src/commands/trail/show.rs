//! `quorate trail show`.

use quorate_admin::trail::{self, Listed, Overview};

use crate::error::{CliError, Exit};
use crate::output::{Table, text, time};
use crate::session::Session;

pub(super) async fn run(session: &Session, name: &str) -> Result<Exit, CliError> {
    let trail = Box::pin(trail::open(&session.client, name)).await?;
    session.output.result("trail", &trail::show(&trail).await?, table)
}

fn table(overview: &Overview) -> String {
    let mut table = Table::new(["LEDGER", "UNTIL", "SIZE", "STATE", "ARCHIVE"]);
    for Listed { tenure, size, state, archive } in &overview.ledgers {
        let until = tenure.until.map(time::rfc3339).unwrap_or_default();
        let size = size.map(|size| size.to_string()).unwrap_or_default();
        table.row([&tenure.name, &until, &size, state, &text::line(archive.as_deref().unwrap_or_default())]);
    }
    table.to_string()
}
