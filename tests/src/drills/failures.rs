//! The tasks in which something breaks.

use std::{fs, path::PathBuf, process::Command, time::Duration};

use super::{
    scene::Scene,
    truth::{Condition, Tally},
};
use crate::{
    cluster::{Cluster, binary},
    process,
    shell::Shell,
};

pub(super) async fn machine_is_lost() -> Tally {
    let mut scene = Scene::of_three().await.with_writers();
    scene.compare("three nodes run");
    scene.kill(3);
    fs::remove_dir_all(scene.cluster.path().join("node-3")).expect("a folder of ours");
    scene.compare("one is lost with its disk");
    scene.replace(3);
    scene.compare("a new one has its place");
    scene.end().await
}

pub(super) async fn two_of_three_are_lost() -> Tally {
    let mut scene = Scene::of_three().await;
    scene.write("kept").await;
    scene.kill(2);
    scene.kill(3);
    scene.compare("two of three are lost");
    scene.terminate(1);
    scene.compare("nobody runs");
    let survivor = scene.cluster.nodes[&1].config.clone();
    let recovered = Cluster::made_by(3, |out| {
        let mut recover = Command::new(binary());
        recover.args(["recover", "--i-understand", "test.example/cluster", "--config"]);
        recover.arg(&survivor).arg("--out").arg(out);
        recover
    });
    let mut new = Scene::of(started(recovered)).await;
    new.compare("a new cluster goes on with what the survivor has");
    let kept = Shell::of(&new.cluster).run(["get", "kept"]);
    new.tally.compare("the value of a key from before", kept.stdout.trim(), "value");
    let mut tally = new.end().await;
    tally.add(scene.end().await);
    tally
}

/// The same cluster, running.
pub(super) fn started(mut cluster: Cluster) -> Cluster {
    cluster.start_all();
    cluster
}

pub(super) async fn all_are_killed() -> Tally {
    let mut scene = Scene::of_three().await;
    for id in 1..=3 {
        scene.kill(id);
    }
    scene.compare("all are killed");
    for (id, step) in [(3, "one is back"), (1, "two are back"), (2, "all are back, in another order")] {
        scene.start(id, Condition::Well);
        scene.compare(step);
    }
    scene.write("after").await;
    scene.end().await
}

pub(super) async fn files_are_missing_or_damaged() -> Tally {
    let mut scene = Scene::of_three().await.with_writers();
    let folder = scene.cluster.path().join("node-2");
    let aside = scene.cluster.path().join("aside");
    scene.terminate(2);
    let key = folder.join("keys/cosigner.key");
    fs::rename(&key, &aside).expect("a file of ours");
    scene.start(2, Condition::Stopped);
    scene.compare("a key is missing");
    fs::rename(&aside, &key).expect("a file of ours");
    scene.is(2, Condition::Well);
    scene.compare("it was put back, and nobody started the node");
    scene.terminate(2);
    let segment = oldest_file(&folder.join("data/log/segments"));
    fs::rename(&segment, &aside).expect("a file of ours");
    scene.start(2, Condition::Stopped);
    scene.compare("a file of its log is missing");
    scene.kill(2);
    fs::rename(&aside, &segment).expect("a file of ours");
    let identity = folder.join("data/log/FLOOR");
    let mut bytes = fs::read(&identity).expect("a file of ours");
    bytes.iter_mut().for_each(|byte| *byte ^= 1);
    fs::write(&identity, bytes).expect("a file of ours");
    scene.start(2, Condition::Stopped);
    scene.compare("what it had promised is damaged");
    scene.replace(2);
    scene.compare("a new node has its place");
    scene.end().await
}

fn oldest_file(folder: &std::path::Path) -> PathBuf {
    fs::read_dir(folder).expect("a folder").flatten().map(|entry| entry.path()).min().expect("a file")
}

/// A reserve that no disk has stands for a disk that is nearly full.
pub(super) async fn disks_are_full() -> Tally {
    let reserve = |from: &'static str, to: &'static str| {
        move |text: String| {
            let changed =
                text.replace(&format!("disk_reserve_bytes = {from}"), &format!("disk_reserve_bytes = {to}"));
            assert_ne!(changed, text, "the reserve is another one");
            changed
        }
    };
    let (usual, huge) = ("536870912", "1152921504606846976");
    let mut scene = Scene::of_three().await;
    for (id, step) in [(1, "one disk is full"), (2, "two disks are full"), (3, "all disks are full")] {
        scene.terminate(id);
        scene.cluster.configure(id, reserve(usual, huge));
        scene.start(id, Condition::Full);
        scene.cluster.wait_ready();
        if id < 3 {
            scene.write(step).await;
        }
        scene.compare(step);
    }
    let refused = Shell::of(&scene.cluster).run(["put", "a", "b", "--timeout", "3s"]);
    scene.tally.compare("exit code of a write", refused.code, 3);
    scene.tally.compare("that nothing was done", refused.stderr.contains("nothing was done"), true);
    for id in 1..=3 {
        scene.terminate(id);
        scene.cluster.configure(id, reserve(huge, usual));
        scene.start(id, Condition::Well);
        scene.cluster.wait_ready();
    }
    scene.write("there is space").await;
    scene.compare("there is space again");
    scene.end().await
}

/// The followers stand still for a moment, so a write waits for a majority. The leader's log says so.
pub(super) async fn request_is_slow() -> Tally {
    let mut scene = Scene::of_three().await;
    let leader = scene.cluster.leader(&scene.client).await;
    scene.cluster.configure(leader, |text| text.replace("slow_call_ms = 1000", "slow_call_ms = 200"));
    process::send(scene.cluster.pid(leader), "HUP");
    tokio::time::sleep(Duration::from_secs(1)).await;
    let followers: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    let pids: Vec<u32> = followers.iter().map(|id| scene.cluster.pid(*id)).collect();
    pids.iter().for_each(|pid| process::send(*pid, "STOP"));
    let thawed = tokio::spawn(async move {
        // After 800 ms without them the leader would refuse the write at once, and not be slow.
        tokio::time::sleep(Duration::from_millis(450)).await;
        pids.iter().for_each(|pid| process::send(*pid, "CONT"));
    });
    scene.write("slow").await;
    thawed.await.expect("the followers go on");
    scene.compare_also("a write had to wait for the followers", |cluster, tally| {
        let log = fs::read_to_string(cluster.log_file(leader)).unwrap_or_default();
        let line = log
            .lines()
            .find(|line| line.contains("slow call") && line.contains("Commit"))
            .unwrap_or_default();
        let spent = |stage: &str| {
            let rest = line.split(&format!("{stage}_ms=")).nth(1)?;
            rest.split(' ').next()?.parse::<u64>().ok()
        };
        let most = spent("commit").is_some_and(|commit| commit * 2 > spent("took").unwrap_or(u64::MAX));
        tally.compare(format!("where the time went ({line})"), most, true);
    });
    for id in followers {
        scene.freeze(id);
        scene.compare("a follower stands still");
        scene.thaw(id);
    }
    scene.compare("all go on");
    scene.end().await
}
