//! Two of the twelve tasks of an operator, in which nothing that the product says may be untrue. `make long NAME=drills` does them all.

use quorate_tests::{drills, turn};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_that_is_said_is_true_while_nodes_are_replaced_and_move() {
    turn::wait();
    let tally = drills::run(&["lost-machine", "other-addresses"]).await;
    assert!(tally.untrue.is_empty(), "{:#?}", tally.untrue);
    assert!(tally.compared > 200, "only {} statements", tally.compared);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_untrue_is_found_in_every_source() {
    turn::wait();
    let found = drills::planted().await.untrue.join("\n");
    for source in ["status", "doctor", "member list"] {
        assert!(found.contains(source), "nothing about {source}:\n{found}");
    }
}
