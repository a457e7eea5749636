//! `quorate status`: what each replica reports, side by side, and what of it is proven.

use std::path::Path;

use quorate_cluster::status::{Condition, Survey};
use quorate_config::check::{Finding, Verdict};

use super::doctor;
use crate::args::Global;
use crate::error::{CliError, Exit, evidence_advice};
use crate::evidence;
use crate::output::{Table, text};
use crate::session::{Session, online};

pub(crate) mod top;

/// Show each replica's state and roots side by side
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Exits with code 0 if a majority of the replicas are healthy, follow the same leader and have the
same history. Exits with code 3 if there is no such majority, or 10 if the replicas' histories
differ.

  quorate status
  quorate status --ledger builds -o json")]
pub(crate) struct Args {}

/// An exit code, what it means, and what to try next.
type Judgement = (Exit, String, String);

pub(crate) fn run(global: &Global, _: &Args) -> Result<Exit, CliError> {
    conclude(global, async |session| {
        let survey = survey(global, session).await?;
        if let Some(why) = &survey.uncompared {
            session.output.warn(why);
        }
        session.output.result("status", &survey, table)?;
        Ok(Some(judgement(global, &survey)))
    })
}

/// Runs `show`, and ends as it judges.
fn conclude(
    global: &Global,
    show: impl AsyncFnOnce(&Session) -> Result<Option<Judgement>, CliError>,
) -> Result<Exit, CliError> {
    let mut judged = None;
    let ended = online(global, async |session| {
        judged = show(session).await?;
        Ok(())
    });
    // Said after all remarks, so that the last line is an error, and also if the session then ended with another one.
    let Some((exit, message, next)) = judged else { return ended.map(|()| Exit::Done) };
    match exit {
        Exit::Done => global.output().hint(&message),
        exit => global.output().error(exit, &message, Some(&next)),
    }
    ended.map(|()| exit)
}

async fn survey(global: &Global, session: &Session) -> Result<Survey, CliError> {
    let keep = |evidence: &_| evidence::keep_or_print(global, evidence);
    Ok(Survey::take(&session.client, &session.ledger, session.verify, keep).await?)
}

fn judgement(global: &Global, survey: &Survey) -> Judgement {
    let (condition, message) = survey.judge();
    let (exit, next) = match condition {
        Condition::Healthy => (Exit::Done, ""),
        Condition::Unavailable => {
            if let Some(Finding { verdict: Verdict::Fail, check, subject, found, next }) =
                doctor::operator(global)
            {
                return (Exit::Unavailable, format!("{message}; {check} {subject}: {found}"), next);
            }
            (
                Exit::Unavailable,
                "check the log of each unhealthy node; a majority of the nodes elects a leader within seconds",
            )
        }
        Condition::Diverged => (
            Exit::Unverified,
            "stop relying on this cluster until it is explained; compare `quorate checkpoint --single-node --endpoints URL` of each replica",
        ),
    };
    let kept = survey.evidence.as_ref().map(Path::new);
    (exit, message, kept.map_or_else(|| next.to_owned(), evidence_advice))
}

fn table(status: &Survey) -> String {
    let short =
        |root: &Option<String>| root.as_deref().map(|root| text::shorten(root, 13)).unwrap_or_default();
    let mut table = Table::new([
        "NODE",
        "ENDPOINT",
        "VERSION",
        "WIRE",
        "ROLE",
        "TERM",
        "SIZE",
        "CERTIFIED",
        "LAG",
        "HISTORY",
        "LOG ROOT",
        "STATE ROOT",
        "COMMIT",
    ]);
    for replica in &status.replicas {
        table.row([
            &text::or_dash(replica.node),
            &replica.endpoint,
            replica.version.as_deref().unwrap_or("-"),
            replica.wire.as_deref().unwrap_or("-"),
            replica.shown_role(),
            &text::or_dash(replica.term),
            &text::or_dash(replica.size),
            &text::or_dash(replica.certified_size),
            &text::or_dash(replica.lag),
            replica.history.unwrap_or("-"),
            &short(&replica.log_root),
            &short(&replica.state_root),
            replica.commit.as_deref().unwrap_or("-"),
        ]);
    }
    format!("{}\n{table}{}{}", heading(status), status.notes(), status.changing())
}

fn heading(status: &Survey) -> String {
    let cluster = status.cluster.as_deref().map(text::line).unwrap_or_default();
    format!("ledger {} of {cluster}", status.ledger)
}

#[cfg(test)]
mod tests {
    use quorate_client::{ClusterHealth, NodeId, TreeSize};
    use quorate_cluster::status::{Replica, Roots};
    use quorate_core::report::Text;

    use super::*;
    use crate::output::golden::{compact, some};

    #[test]
    fn the_document_keeps_its_form() {
        let silent = Replica { endpoint: "https://b:1".into(), error: some("refused"), ..Replica::default() };
        let document = Survey {
            ledger: "default".into(),
            cluster: some("acme/0a1b2c3d"),
            leader: Some(Text(NodeId::new(1))),
            closed: Some(true),
            roots: Roots::Unknown,
            compared_size: Some(Text(TreeSize::new(26))),
            verified: false,
            evidence: None,
            replicas: vec![silent],
            health: ClusterHealth { nodes: Vec::new(), members: Vec::new() },
            uncompared: None,
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "status","ledger": "default","cluster": "acme/0a1b2c3d","leader": "1","closed": true,"#,
            r#""roots": "unknown","compared_size": "26","verified": false,"evidence": null,"replicas": [{"endpoint": "https://b:1","error": "refused","node": null,"#,
            r#""version": null,"commit": null,"wire": null,"role": null,"leader": null,"term": null,"lag": null,"size": null,"#,
            r#""certified_size": null,"log_root": null,"state_root": null,"memory_bytes": null,"written_bytes": null,"#,
            r#""fault": null,"limitation": null,"refused_peers": [],"kept_evidence": null,"convicted": [],"upkeep": null,"proven_log_root": null,"signed_by_itself": null,"distrust": null,"history": null,"frozen": null,"dropped": null,"state": null}]}"#
        );
        assert_eq!(compact("status", &document), expected);
    }
}
