//! Appending from a log file. A follower waits a second for late writes whenever it leaves a rotated file for the new one.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use flate2::{Compression, write::GzEncoder};
use quorate_client::{PutOptions, Transaction};
use quorate_events::{Error, FileOptions, Summary, UnfinishedLine, append_file};
use quorate_keys::registry::{EVENT, EVENT_POSITION};
use quorate_trail::{Trail, complete_rotations};
use tempfile::TempDir;

use crate::support::{Stream, numbers};

/// A directory with the log file `app.log`.
struct Logs(TempDir);

impl Logs {
    fn new(text: &str) -> Self {
        let logs = Self(TempDir::new().unwrap());
        logs.write("app.log", text);
        logs
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn options(&self) -> FileOptions {
        FileOptions { path: self.path("app.log"), ..FileOptions::default() }
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    fn extend(&self, name: &str, text: &str) {
        File::options().append(true).open(self.path(name)).unwrap().write_all(text.as_bytes()).unwrap();
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.path(from), self.path(to)).unwrap();
    }

    /// Keeps the modification time, as gzip does.
    fn compress(&self, name: &str) {
        let path = self.path(name);
        let compressed = File::create(path.with_added_extension("gz")).unwrap();
        let mut encoder = GzEncoder::new(compressed, Compression::fast());
        encoder.write_all(&fs::read(&path).unwrap()).unwrap();
        encoder.finish().unwrap().set_modified(fs::metadata(&path).unwrap().modified().unwrap()).unwrap();
        fs::remove_file(path).unwrap();
    }
}

async fn append(stream: &Stream, file: &FileOptions) -> Result<Summary, Error> {
    let mut summary = Summary::default();
    append_file(&stream.ledger, file, &stream.options, &mut summary).await?;
    Ok(summary)
}

#[tokio::test]
async fn a_follower_continues_through_renaming_replacement_and_truncation() {
    let stream = Stream::new().await;
    let logs = Logs::new(&format!("{}1", numbers(0..10)));
    logs.write("app.log.9", "earlier\n");
    File::open(logs.path("app.log.9")).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(1)).unwrap();
    let producer = async {
        stream.wait_for_numbers(10).await;
        logs.extend("app.log", "0\n");
        logs.rename("app.log", "app.log.1");
        logs.write("app.log", "");
        logs.extend("app.log.1", &numbers(11..20));
        logs.extend("app.log", &numbers(20..30));
        stream.wait_for_numbers(30).await;

        logs.write("new", &numbers(20..31));
        logs.rename("new", "app.log");
        stream.wait_for_numbers(31).await;

        logs.write("app.log", "31\n");
        stream.wait_for_numbers(32).await;
        stream.wait_for_warning("would be missing; continuing").await;
        stream.stop.send_replace(true);
        Ok(())
    };
    let file = FileOptions { follow: true, allow_gap: true, ..logs.options() };
    let (summary, ()) = tokio::try_join!(append(&stream, &file), producer).unwrap();
    assert_eq!(summary.events, 32);
}

#[tokio::test]
async fn a_follower_fails_when_its_file_is_truncated_without_a_copy() {
    let stream = Stream::new().await;
    let logs = Logs::new(&numbers(0..10));
    let producer = async {
        stream.wait_for_numbers(10).await;
        logs.write("app.log", "10\n");
        stream.wait_for_numbers(11).await;
    };
    let file = FileOptions { follow: true, ..logs.options() };
    tokio::select! {
        result = append(&stream, &file) => assert!(matches!(result, Err(Error::Gap { offset: 20, .. })), "{result:?}"),
        () = producer => panic!("the follower has continued after the gap"),
    }
}

#[tokio::test]
async fn a_restart_reads_the_files_that_were_rotated_meanwhile() {
    let stream = Stream::new().await;
    let logs = Logs::new("");
    let file = logs.options();
    // The first run only stores a position.
    append(&stream, &file).await.unwrap();
    logs.write("app.log", &numbers(0..10));
    logs.rename("app.log", "app.log.1");
    logs.write("app.log", &numbers(10..20));
    append(&stream, &file).await.unwrap();
    assert_eq!(stream.text().await, numbers(0..20));

    logs.extend("app.log", &numbers(20..30));
    logs.rename("app.log.1", "app.log.4");
    fs::copy(logs.path("app.log"), logs.path("app.log.3")).unwrap();
    logs.write("app.log", &numbers(30..70));
    logs.rename("app.log", "app.log.2");
    logs.write("app.log.1", &numbers(70..80));
    logs.write("app.log", &numbers(80..90));
    logs.compress("app.log.2");
    logs.compress("app.log.3");
    assert_eq!(append(&stream, &file).await.unwrap().events, 70);
    assert_eq!(append(&stream, &file).await.unwrap().events, 0);
    assert_eq!(stream.text().await, numbers(0..90));
}

#[tokio::test]
async fn a_gap_is_an_error_unless_it_is_allowed() {
    let stream = Stream::new().await;
    let logs = Logs::new("0\n");
    append(&stream, &logs.options()).await.unwrap();
    // Only the content differs: the inode and the length are the same.
    logs.write("app.log", "1\n");
    let result = append(&stream, &logs.options()).await;
    assert!(matches!(result, Err(Error::Gap { offset: 2, .. })), "{result:?}");
    assert_eq!(stream.text().await, "0\n");

    append(&stream, &FileOptions { allow_gap: true, ..logs.options() }).await.unwrap();
    stream.wait_for_warning("continuing with the next file").await;
    assert_eq!(stream.text().await, "0\n1\n");
}

#[tokio::test]
async fn an_erased_event_is_neither_needed_to_continue_nor_appended_again() {
    let stream = Stream::new().await;
    let logs = Logs::new("kept\nsecret\n");
    let (_, last) = append(&stream, &logs.options()).await.unwrap().keys.unwrap();
    stream.erase(last).await;
    logs.extend("app.log", "later\n");
    append(&stream, &logs.options()).await.unwrap();
    assert_eq!(stream.text().await, "kept\nlater\n");
}

#[tokio::test]
async fn competing_writers_append_each_line_once() {
    let stream = Stream::new().await;
    let logs = Logs::new("");
    let file = logs.options();
    for end in [50, 100] {
        logs.extend("app.log", &numbers(end - 50..end));
        stream.cluster.lose_next_response();
        let (one, other) = tokio::try_join!(append(&stream, &file), append(&stream, &file)).unwrap();
        assert_eq!(stream.text().await, numbers(0..end));
        assert_eq!(one.events + other.events, 50);
    }
}

#[tokio::test]
async fn a_position_of_an_earlier_release_resumes() {
    let stream = Stream::new().await;
    let logs = Logs::new("0\n1\n");
    let metadata = fs::metadata(logs.path("app.log")).unwrap();
    let modified = metadata.modified().unwrap().duration_since(UNIX_EPOCH).unwrap().as_nanos();
    let position = format!(r#"{{"inode":{},"start":0,"end":4,"modified_ns":{modified}}}"#, metadata.ino());
    let mut batch = Transaction::new();
    for (key, event) in stream.options.stream.new_keys(2).unwrap().iter().zip(["0", "1"]) {
        batch = batch.put_reserved(EVENT.recognise(key).unwrap(), event, PutOptions::new());
    }
    let batch = batch.put_reserved(EVENT_POSITION.key("app/old"), position, PutOptions::new());
    stream.ledger.commit(batch).await.unwrap();
    logs.extend("app.log", "2\n");
    logs.rename("app.log", "app.log.1");
    logs.compress("app.log.1");
    logs.write("app.log", "3\n");
    append(&stream, &FileOptions { source: Some("old".to_owned()), ..logs.options() }).await.unwrap();
    assert_eq!(stream.text().await, numbers(0..4));
}

#[tokio::test]
async fn an_unfinished_line_is_held_back_while_its_file_is_open() {
    let stream = Stream::new().await;
    let logs = Logs::new("0\n1");
    let mut program = File::options().append(true).open(logs.path("app.log")).unwrap();
    let unfinished_line = if cfg!(target_os = "linux") { UnfinishedLine::Auto } else { UnfinishedLine::Hold };
    append(&stream, &FileOptions { unfinished_line, ..logs.options() }).await.unwrap();
    program.write_all(b"0\nlast").unwrap();
    drop(program);
    append(&stream, &logs.options()).await.unwrap();
    stream.wait_for_warning("appended as it is").await;
    logs.extend("app.log", "\nmore\n");
    for _ in 0..2 {
        append(&stream, &logs.options()).await.unwrap();
    }
    assert_eq!(stream.text().await, "0\n10\nlast\nmore\n");
}

#[tokio::test]
async fn a_missing_rotated_file_is_reported() {
    let stream = Stream::new().await;
    let logs = Logs::new("0\n");
    append(&stream, &logs.options()).await.unwrap();
    logs.rename("app.log", "app.log.3");
    logs.write("app.log.1", "2\n");
    logs.write("app.log", "3\n");
    let error = append(&stream, &logs.options()).await.unwrap_err().to_string();
    assert!(error.contains("app.log.1 is missing"), "{error}");
    for (name, text) in [("app.log.2", "1\n"), ("app.log.1", "2\n"), ("app.log", "3\n")] {
        logs.write("new", text);
        logs.rename("new", name);
    }
    append(&stream, &logs.options()).await.unwrap();
    assert_eq!(stream.text().await, numbers(0..4));
}

#[tokio::test]
async fn late_lines_arrive_once_with_and_without_a_restart() {
    let stream = Stream::new().await;
    let logs = Logs::new("0\n");
    let rotate = |first_line| {
        if logs.path("app.log.1").exists() {
            logs.rename("app.log.1", "app.log.2");
        }
        logs.rename("app.log", "app.log.1");
        logs.write("app.log", first_line);
    };
    let producer = async {
        stream.wait_for_numbers(1).await;
        rotate("1\n");
        stream.wait_for_numbers(2).await;
        logs.extend("app.log.1", "2\n");
        stream.wait_for_numbers(3).await;
        rotate("3\n");
        stream.wait_for_numbers(4).await;
        logs.extend("app.log.2", "4\n");
        stream.wait_for_numbers(5).await;
        logs.extend("app.log.1", &format!("{}60", numbers(5..600)));
        stream.wait_for_numbers(600).await;
        stream.stop.send_replace(true);
        Ok(())
    };
    let file = FileOptions { follow: true, ..logs.options() };
    tokio::try_join!(append(&stream, &file), producer).unwrap();
    stream.stop.send_replace(false);

    // The last batch has late lines, which must not be mistaken for the end of the current file.
    assert_eq!(append(&stream, &logs.options()).await.unwrap().events, 0);
    stream.wait_for_warning("left for the next run").await;
    logs.extend("app.log.1", "0\n601\n");
    logs.extend("app.log", "602\n");
    for expected in [3, 0] {
        assert_eq!(append(&stream, &logs.options()).await.unwrap().events, expected);
    }
    assert_eq!(stream.text().await, numbers(0..603));

    logs.write("app.log.1", "x");
    append(&stream, &logs.options()).await.unwrap();
    stream.wait_for_warning("may be missing").await;
}

#[tokio::test]
async fn a_file_that_was_rotated_while_empty_can_get_late_lines() {
    let stream = Stream::new().await;
    let logs = Logs::new("0\n");
    let producer = async {
        stream.wait_for_numbers(1).await;
        logs.rename("app.log", "app.log.2");
        logs.write("app.log.1", "");
        // Within one tick of the file system's clock, it would be taken for a copy of the new file.
        tokio::time::sleep(Duration::from_millis(50)).await;
        logs.write("app.log", "1\n");
        stream.wait_for_numbers(2).await;
        logs.extend("app.log.1", "2\n");
        stream.wait_for_numbers(3).await;
        stream.stop.send_replace(true);
        Ok(())
    };
    let file = FileOptions { follow: true, ..logs.options() };
    tokio::try_join!(append(&stream, &file), producer).unwrap();
}

#[tokio::test]
async fn a_pattern_names_dated_files_and_nothing_else() {
    let stream = Stream::new().await;
    let logs = Logs::new("");
    let file = FileOptions { path: logs.path("db-*.log"), ..logs.options() };
    assert!(matches!(append(&stream, &file).await, Err(Error::Read { .. })));
    logs.write("db-2027-01-10.log", "1\n");
    logs.write("db-2027-01-09.log", "0\n");
    logs.compress("db-2027-01-09.log");
    append(&stream, &file).await.unwrap();
    assert_eq!(stream.text().await, numbers(0..2));
    for other in ["db-Mon.log", "db-2-2027-01-11.log"] {
        logs.write(other, "other\n");
        assert!(matches!(append(&stream, &file).await, Err(Error::Series { .. })), "{other}");
        fs::remove_file(logs.path(other)).unwrap();
    }
}

#[tokio::test]
async fn a_follower_waits_for_its_position_to_be_carried_over() {
    let stream = Stream::new().await;
    let logs = Logs::new("0\n");
    let operator = async {
        let mut ledger = "default".to_owned();
        for number in 1..3 {
            stream.wait_for_numbers(number).await;
            ledger = stream.cluster.cut_over(&ledger);
            logs.extend("app.log", &numbers(number..number + 1));
            stream.wait_for_warning("is incomplete").await;
            complete_rotations(&Trail::open(&stream.ledger).await.unwrap()).await.unwrap();
        }
        stream.wait_for_numbers(3).await;
        stream.stop.send_replace(true);
        Ok(())
    };
    // The option applies once, and not again in each ledger.
    let file = FileOptions { follow: true, from_start: true, ..logs.options() };
    let (summary, ()) = tokio::try_join!(append(&stream, &file), operator).unwrap();
    assert_eq!(summary.events, 3);
}

#[tokio::test]
async fn an_idle_position_survives_rotations_and_can_be_ignored() {
    let stream = Stream::new().await;
    let logs = Logs::new("secret\n");
    let (_, last) = append(&stream, &logs.options()).await.unwrap().keys.unwrap();
    stream.erase(last).await;
    for ledger in ["default", "default.trail.000002"] {
        stream.cluster.cut_over(ledger);
        complete_rotations(&Trail::open(&stream.ledger).await.unwrap()).await.unwrap();
    }
    logs.extend("app.log", "later\n");
    append(&stream, &logs.options()).await.unwrap();
    assert_eq!(stream.text().await, "later\n");
    append(&stream, &FileOptions { from_start: true, ..logs.options() }).await.unwrap();
    assert_eq!(stream.text().await, "later\nsecret\nlater\n");
}

#[tokio::test]
async fn a_position_in_a_ledger_that_was_frozen_by_hand_causes_a_warning() {
    let stream = Stream::new().await;
    let logs = Logs::new("0\n");
    stream.cluster.create_ledger("january");
    let january = stream.ledger.client().ledger("january");
    append_file(&january, &logs.options(), &stream.options, &mut Summary::default()).await.unwrap();
    stream.cluster.freeze("january", "end of the month");
    append(&stream, &logs.options()).await.unwrap();
    stream.wait_for_warning("ledger january has a position").await;
}
