//! Finds the OSV records in files, directories and zip archives.
//!
//! Contract: a file that cannot be read is a problem, and the other files are still read. Directories and archives are streamed, and
//! only their JSON files count.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use flate2::read::DeflateDecoder;
use rawzip::{CompressionMethod, FileReader, ZipArchive, ZipFileHeaderRecord};

use crate::record::{Parsed, Record};
use crate::report::Problem;
use crate::values::Values;

const EXTENSIONS: [&str; 4] = ["json", "jsonl", "ndjson", "zip"];

/// Passes every record and problem in `paths` to `sink`, until that returns false. The path `-` is standard input.
pub(crate) fn read(paths: &[PathBuf], sink: &mut dyn FnMut(Result<Record, Problem>) -> bool) {
    let mut reader =
        Reader { sink, is_stopped: false, files: 0, ancestors: BTreeSet::new(), open_page: None };
    for path in paths {
        let before = reader.files;
        let result = if path == "-" { reader.text("stdin", io::stdin()) } else { reader.path(path) };
        let result = result.and_then(|()| match reader.files - before {
            0 => Err(io::Error::other("it contains no file that ends in .json, .jsonl or .ndjson")),
            _ => Ok(()),
        });
        reader.report(&path.display().to_string(), result);
    }
    if let source @ Some(_) = reader.open_page.take() {
        let message = "this response of the OSV API has a `next_page_token`, but no page follows it; import all pages in their order";
        reader.send(Err(Problem { source, advisory: None, message: message.to_owned() }));
    }
}

struct Reader<'a> {
    sink: &'a mut dyn FnMut(Result<Record, Problem>) -> bool,
    is_stopped: bool,
    files: usize,
    /// The directories that are being read. A symbolic link can lead back to one.
    ancestors: BTreeSet<PathBuf>,
    /// The source of the last response of the OSV API, unless that was the last page.
    open_page: Option<String>,
}

impl Reader<'_> {
    fn path(&mut self, path: &Path) -> io::Result<()> {
        if path.is_dir() {
            return self.directory(path);
        }
        let (name, file) = (path.display().to_string(), File::open(path)?);
        let mut magic = [0; 2];
        if file.read_exact_at(&mut magic, 0).is_ok() && magic == *b"PK" {
            return self.archive(&name, file);
        }
        self.text(&name, file)
    }

    fn directory(&mut self, path: &Path) -> io::Result<()> {
        let mut names =
            fs::read_dir(path)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
        names.sort();
        let canonical = path.canonicalize()?;
        if !self.ancestors.insert(canonical.clone()) {
            return Ok(());
        }
        for name in names {
            let (path, name) = (path.join(&name), name.to_string_lossy());
            if !self.is_stopped && !is_hidden(&name) && (has_records(&name) || path.is_dir()) {
                let result = self.path(&path);
                self.report(&path.display().to_string(), result);
            }
        }
        self.ancestors.remove(&canonical);
        Ok(())
    }

    fn archive(&mut self, name: &str, file: File) -> io::Result<()> {
        let damaged = |error: &dyn ToString| {
            io::Error::other(format!("the zip archive is damaged ({}); fetch it again", error.to_string()))
        };
        let mut buffer = vec![0; rawzip::RECOMMENDED_BUFFER_SIZE];
        let archive = ZipArchive::from_file(file, &mut buffer).map_err(|error| damaged(&error))?;
        let mut entries = archive.entries(&mut buffer);
        let mut count = 0;
        while let Some(entry) = entries.next_entry().map_err(|error| damaged(&error))? {
            count += 1;
            let path = String::from_utf8_lossy(entry.file_path().as_ref()).into_owned();
            if !self.is_stopped && has_records(&path) && !path.split('/').any(is_hidden) {
                let name = format!("{name}/{path}");
                let result = unpack(&archive, &entry).and_then(|input| self.text(&name, input));
                self.report(&name, result);
            }
        }
        if count < archive.entries_hint() {
            return Err(damaged(&format!("it has {count} of its {} entries", archive.entries_hint())));
        }
        Ok(())
    }

    fn text(&mut self, name: &str, input: impl Read) -> io::Result<()> {
        self.files += 1;
        let mut values = Values::new(input)?;
        while !self.is_stopped
            && let Some((line, text)) = values.next()?
        {
            let source = if line == 1 { name.to_owned() } else { format!("{name}, line {line}") };
            match text {
                Ok(text) => {
                    let Parsed { records, has_next_page } = Record::parse(&source, text);
                    records.into_iter().for_each(|record| self.send(record));
                    if let Some(has_next_page) = has_next_page {
                        self.open_page = has_next_page.then_some(source);
                    }
                }
                Err(message) => self.send(Err(Problem { source: Some(source), advisory: None, message })),
            }
        }
        Ok(())
    }

    fn report(&mut self, source: &str, result: io::Result<()>) {
        if let Err(error) = result {
            let message = format!("cannot be read: {error}");
            self.send(Err(Problem { source: Some(source.to_owned()), advisory: None, message }));
        }
    }

    fn send(&mut self, item: Result<Record, Problem>) {
        self.is_stopped |= !(self.sink)(item);
    }
}

/// The content of an entry. Reading fails if its checksum is wrong.
fn unpack<'a>(
    archive: &'a ZipArchive<FileReader>,
    header: &ZipFileHeaderRecord<'_>,
) -> io::Result<Box<dyn Read + 'a>> {
    let entry = archive.get_entry(header.wayfinder()).map_err(io::Error::other)?;
    match header.compression_method() {
        CompressionMethod::STORE => Ok(Box::new(entry.verifying_reader(entry.reader()))),
        CompressionMethod::DEFLATE => {
            Ok(Box::new(entry.verifying_reader(DeflateDecoder::new(entry.reader()))))
        }
        method => {
            Err(io::Error::other(format!("its compression method is {method}; unpack the archive first")))
        }
    }
}

fn has_records(name: &str) -> bool {
    name.rsplit_once('.')
        .is_some_and(|(_, extension)| EXTENSIONS.contains(&extension.to_lowercase().as_str()))
}

/// This skips `.git`, and the `._NAME.json` files that macOS adds to archives.
fn is_hidden(name: &str) -> bool {
    name.starts_with('.') && !matches!(name, "." | "..")
}
