"""CoreDNS answers from records that its etcd plugin reads over gRPC. It has no cache here, so each answer shows what is stored."""

import json
import subprocess

import dns.message
import dns.query
import dns.rcode
import pytest
from support import etcdctl, kill_as_leader, members, setting, spare_ports, wait_for

ZONE = "example.test"


@pytest.fixture(scope="module", autouse=True)
def coredns(tmp_path_factory):
    corefile = tmp_path_factory.mktemp("coredns") / "Corefile"
    corefile.write_text(f"""
        {ZONE}:{spare_ports()[0]} {{
            errors
            etcd {{
                endpoint {" ".join(members())}
            }}
        }}
    """)
    with subprocess.Popen([setting("CLIENTS_COREDNS"), "-conf", corefile]) as process:
        try:
            wait_for("CoreDNS answers", lambda: resolve("absent", "A") == "NXDOMAIN", ConnectionRefusedError)
            yield
        finally:
            process.kill()


def resolve(name, kind):
    """The records as text, or the name of the error."""
    question = dns.message.make_query(f"{name}.{ZONE}", kind)
    answer = dns.query.tcp(question, "127.0.0.1", port=spare_ports()[0], timeout=10)
    if answer.rcode() != dns.rcode.NOERROR:
        return dns.rcode.to_text(answer.rcode())
    return {record.to_text() for records in answer.answer for record in records}


def key(name):
    return "/skydns/" + "/".join(reversed(f"{name}.{ZONE}".split(".")))


def put(name, **record):
    etcdctl("put", key(name), json.dumps(record))


def test_addresses_are_resolved():
    put("one.web", host="192.0.2.1")
    put("two.web", host="192.0.2.2")
    assert resolve("one.web", "A") == {"192.0.2.1"}
    assert resolve("web", "A") == {"192.0.2.1", "192.0.2.2"}


def test_services_are_resolved():
    put("first._sql._tcp", host="192.0.2.3", port=5432, priority=10)
    put("second._sql._tcp", host="192.0.2.4", port=5433, priority=20)
    assert resolve("_sql._tcp", "SRV") == {f"10 100 5432 first._sql._tcp.{ZONE}.", f"20 100 5433 second._sql._tcp.{ZONE}."}


def test_a_change_and_a_deletion_are_seen():
    put("moving", host="192.0.2.5")
    assert resolve("moving", "A") == {"192.0.2.5"}
    put("moving", host="192.0.2.6")
    assert resolve("moving", "A") == {"192.0.2.6"}
    etcdctl("del", key("moving"))
    assert resolve("moving", "A") == "NXDOMAIN"


def test_names_are_resolved_after_a_member_is_killed():
    put("before", host="192.0.2.7")
    kill_as_leader(members()[0])
    put("after", host="192.0.2.8")
    # CoreDNS asks the members in turn.
    for _ in members():
        assert resolve("before", "A") == {"192.0.2.7"}
        assert resolve("after", "A") == {"192.0.2.8"}
