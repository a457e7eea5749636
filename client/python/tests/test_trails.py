import pytest
import quorate

from tests.harness import Cluster


def test_the_name_of_a_rotated_trail_is_refused(cluster: Cluster, ledger: quorate.Ledger) -> None:
    ledger.put("k", "first")
    transactions = ledger.subscribe(0)
    next(transactions)
    cluster.operate("trail", "create", ledger.name)
    cluster.operate("trail", "rotate", ledger.name)
    for read in (lambda: next(transactions), lambda: ledger.get("k"), lambda: list(ledger.scan())):
        with pytest.raises(quorate.RejectedError) as refusal:
            read()
        assert refusal.value.reason == "trail_rotated"
    assert ledger.append("event").ledger == f"{ledger.name}.trail.000002"
    first = quorate.Client().ledger(ledger.name, single_ledger=True)
    assert first.get("k").value == b"first"
    with pytest.raises(quorate.FrozenError):
        first.append("event")


def test_a_value_of_a_rotated_ledger_is_erased_in_the_control_ledger(cluster: Cluster, ledger: quorate.Ledger) -> None:
    ledger.put("k", "secret")
    cluster.operate("trail", "create", ledger.name)
    cluster.operate("trail", "rotate", ledger.name)
    cluster.operate("erase", "k", "--ledger", ledger.name, "--revision", "1", "--i-understand", "k")
    client = quorate.Client()
    first = client.ledger(ledger.name, single_ledger=True)
    assert first.get("k").state == "erased"
    (write,) = first.history("k")
    assert (write.value, write.erased_in_trail) == (None, True)
    assert write.erased_at is not None
    erasure = client.ledger(f"{ledger.name}.trail").transaction(write.erased_at)
    assert [operation.kind for operation in erasure.operations] == ["erase"]
