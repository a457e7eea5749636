//! A run at a glance, as SVG: its faults, the state of each node, and the calls that ended in each second.

use std::collections::BTreeMap;

use crate::{
    history::{Answer, Fired, Operation},
    states::{Changes, State},
};

const SECOND_US: u64 = 1_000_000;
/// Pixels: of a second, left of the first one, above the nodes, of a node, and of the highest rate.
const SECOND: u64 = 6;
const LEFT: u64 = 90;
const TOP: u64 = 190;
const LANE: u64 = 20;
const CALLS: u64 = 120;

/// Okabe and Ito's colours, which the colour-blind can tell apart.
const STATES: [(State, &str, &str); 5] = [
    (State::Leads, "leads", "#0072b2"),
    (State::Follows, "follows", "#b8dff5"),
    (State::Unready, "not ready", "#e69f00"),
    (State::Stopped, "stopped", "#d55e00"),
    (State::Silent, "silent", "#444"),
];
const ANSWERS: [(&str, &str); 2] = [("answered", "#009e73"), ("not done", "#cc79a7")];

pub fn picture(
    title: &str,
    faults: &[Fired],
    nodes: &BTreeMap<u64, Changes>,
    operations: &[Operation],
) -> String {
    let end = operations.iter().map(|one| one.ended).max().unwrap_or_default().next_multiple_of(SECOND_US);
    let bottom = TOP + (nodes.len() as u64 + 1) * LANE + CALLS;
    let mut shapes = vec![text(10, 18, title)];
    let legend = STATES.map(|(_, name, colour)| (name, colour)).into_iter().chain(ANSWERS);
    for (x, (name, colour)) in (10..).step_by(90).zip(legend) {
        shapes.extend([bar((x, x + 10), 29, 10, colour), text(x + 14, 38, name)]);
    }
    for fired in faults {
        shapes.push(bar((x(fired.begun), x(fired.healed)), TOP - 8, bottom - TOP + 8, "#e6e6e6"));
        let (place, name) = (x(fired.begun) + 8, text(0, 0, &fired.kinds.join(" + ")));
        shapes.push(format!("<g transform='translate({place} {}) rotate(-50)'>{name}</g>", TOP - 10));
    }
    for (lane, (id, changes)) in (0..).zip(nodes) {
        let y = TOP + lane * LANE;
        shapes.push(text(10, y + 11, &format!("machine {id}")));
        let ends = changes.iter().skip(1).map(|(time, _)| *time).chain([end]);
        for ((since, state), until) in changes.iter().zip(ends) {
            let known = STATES.iter().find(|(known, ..)| known == state);
            shapes.extend(known.map(|(.., colour)| bar((x(*since), x(until)), y, LANE - 6, colour)));
        }
    }
    shapes.extend(rates(operations, bottom));
    let ticks = (0..=end / SECOND_US).step_by(20);
    shapes.extend(ticks.map(|second| text(x(second * SECOND_US), bottom + 14, &format!("{second} s"))));
    let (width, height) = ((x(end) + 120).max(660), bottom + 24);
    format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{width}' height='{height}' font-family='sans-serif' font-size='11'>\n\
         {}\n{}\n</svg>\n",
        bar((0, width), 0, height, "#fff"),
        shapes.join("\n")
    )
}

fn rates(operations: &[Operation], bottom: u64) -> Vec<String> {
    let mut seconds: BTreeMap<u64, [u64; 2]> = BTreeMap::new();
    for operation in operations {
        let has_failed = !operation.answer.is_done() && !matches!(operation.answer, Answer::Refused { .. });
        seconds.entry(operation.ended / SECOND_US).or_default()[usize::from(has_failed)] += 1;
    }
    let most: u64 = seconds.values().map(|counts| counts.iter().sum()).max().unwrap_or(1);
    let mut shapes = vec![text(10, bottom - CALLS + 8, &format!("{most} calls/s"))];
    for (second, counts) in seconds {
        let (left, mut y) = (x(second * SECOND_US), bottom);
        for (count, (_, colour)) in counts.into_iter().zip(ANSWERS).filter(|(count, _)| *count > 0) {
            let height = (count * CALLS).div_ceil(most);
            y -= height;
            shapes.push(bar((left, left + SECOND), y, height, colour));
        }
    }
    shapes
}

const fn x(time_us: u64) -> u64 {
    LEFT + time_us * SECOND / SECOND_US
}

fn bar((left, right): (u64, u64), y: u64, height: u64, colour: &str) -> String {
    format!(
        "<rect x='{left}' y='{y}' width='{}' height='{height}' fill='{colour}'/>",
        right.saturating_sub(left)
    )
}

/// Only words of this program are drawn, and none has markup.
fn text(x: u64, y: u64, words: &str) -> String {
    format!("<text x='{x}' y='{y}'>{words}</text>")
}
