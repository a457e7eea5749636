//! Compares the model's modes with the real logrotate.

use std::fs;
use std::io::Read as _;
use std::process::Command;
use std::time::{Duration, SystemTime};

use flate2::read::GzDecoder;

use super::disk::Disk;
use super::rotator::{Compress, Extension, Method, Mode, Operation};

fn modes() -> Vec<Mode> {
    let mut modes = Vec::new();
    for method in [Method::Create, Method::NoCreate, Method::CopyTruncate, Method::Copy, Method::RenameCopy] {
        for compress in [Compress::No, Compress::Now, Compress::Delayed] {
            for extension in [Extension::None, Extension::Kept, Extension::Added] {
                for (start, has_olddir) in
                    [(Some(1), false), (Some(0), true), (Some(9), false), (None, false)]
                {
                    modes.push(Mode {
                        method,
                        compress,
                        extension,
                        start,
                        has_olddir,
                        keep: 2,
                        is_linked: false,
                    });
                }
            }
        }
    }
    modes
}

fn directives(mode: Mode) -> String {
    let method = match mode.method {
        Method::Create => "create",
        Method::NoCreate => "nocreate",
        Method::CopyTruncate => "copytruncate",
        Method::Copy => "copy",
        _ => "renamecopy\ncreate",
    };
    let compress = match mode.compress {
        Compress::No => "",
        Compress::Now => "compress",
        Compress::Delayed => "compress\ndelaycompress",
    };
    let extension = match mode.extension {
        Extension::None => "",
        Extension::Kept => "extension .log",
        Extension::Added => "addextension .old",
    };
    let names =
        mode.start.map_or_else(|| "dateext\ndateformat -%s".to_owned(), |start| format!("start {start}"));
    let olddir = if mode.has_olddir { "olddir old" } else { "" };
    format!("rotate {}\n{method}\n{compress}\n{extension}\n{names}\n{olddir}", mode.keep)
}

/// The name and content of each file, and whether it has the creation and modification time that the log file had in some round.
fn describe(disk: &Disk, rounds: &[(SystemTime, SystemTime)]) -> Vec<String> {
    let entries = ["", "old"].into_iter().flat_map(|name| fs::read_dir(disk.directory().join(name)).unwrap());
    let mut paths: Vec<_> =
        entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_file()).collect();
    paths.sort();
    let describe = |path: &std::path::PathBuf| {
        let (bytes, metadata) = (fs::read(path).unwrap(), fs::metadata(path).unwrap());
        let mut text = String::new();
        if GzDecoder::new(&bytes[..]).read_to_string(&mut text).is_err() {
            text = String::from_utf8(bytes).unwrap();
        }
        let mut name = path.strip_prefix(disk.directory()).unwrap().display().to_string();
        name.retain(|c| disk.rotator.mode.start.is_some() || !c.is_ascii_digit());
        let created = rounds.iter().position(|(created, _)| *created == metadata.created().unwrap());
        let modified = rounds.iter().position(|(_, modified)| *modified == metadata.modified().unwrap());
        format!("{name} {text:?} {created:?} {modified:?}")
    };
    paths.iter().map(describe).collect()
}

#[test]
#[ignore = "needs logrotate, and waits for its dates to change"]
fn the_model_rotates_as_logrotate_does() {
    let pair = |mode| [(); 2].map(|()| (Disk::new(mode), Vec::new()));
    let mut pairs: Vec<_> = modes().into_iter().map(pair).collect();
    for round in 0..4 {
        for pair in &mut pairs {
            for (disk, rounds) in &mut *pair {
                disk.apply(&Operation::Reopen(disk.rotator.live()));
                disk.write(&format!("round {round}\n"));
                let metadata = fs::metadata(disk.rotator.live()).unwrap();
                rounds.push((metadata.created().unwrap(), metadata.modified().unwrap()));
            }
            let [(model, model_rounds), (real, real_rounds)] = pair;
            model.rotator.rotate().iter().for_each(|operation| model.apply(operation));
            let (mode, config) = (real.rotator.mode, real.directory().with_file_name("config"));
            fs::write(&config, format!("{:?} {{\n{}\n}}\n", real.rotator.live(), directives(mode))).unwrap();
            let state = config.with_file_name("state");
            assert!(
                Command::new("logrotate")
                    .args(["-f", "-s"])
                    .arg(state)
                    .arg(config)
                    .status()
                    .unwrap()
                    .success()
            );
            assert_eq!(describe(model, model_rounds), describe(real, real_rounds), "{mode:?}");
        }
        std::thread::sleep(Duration::from_secs(1));
    }
}
