"""The cluster of three that kind/clients.sh starts and names in the environment, and how these tests wait."""

import json
import os
import signal
import subprocess
import time

import pytest

# Patroni's lease takes 20 seconds to run out, and a busy machine takes as long to start PostgreSQL.
PATIENCE_SECONDS = 90


def setting(name):
    if name not in os.environ:
        pytest.exit(f"{name} is not set: run these tests with kind/clients.sh patroni coredns")
    return os.environ[name]


def members():
    return setting("CLIENTS_MEMBERS").split(",")


def spare_ports():
    return [int(port) for port in setting("CLIENTS_PORTS").split(",")]


def wait_for(what, condition, passing=()):
    """The first true answer of the condition. Errors of the passing kinds count as no answer."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            if last := condition():
                return last
        except passing as error:
            last = error
        if time.monotonic() > deadline:
            pytest.fail(f"waited {PATIENCE_SECONDS} s in vain: {what}; the last answer was {last!r}")
        time.sleep(0.2)


def etcdctl(*arguments):
    """The answer of etcdctl. It asks again while the members elect a leader."""
    command = ["etcdctl", "--endpoints", ",".join(members()), "--command-timeout=2s", "--write-out=json", *arguments]
    ask = lambda: subprocess.check_output(command)
    return json.loads(wait_for(f"etcdctl {arguments} succeeds", ask, subprocess.CalledProcessError))


def leading_member():
    statuses = {one["Endpoint"]: one["Status"] for one in etcdctl("endpoint", "status")}
    return next((url for url, status in statuses.items() if status.get("leader") == status["header"]["member_id"]), None)


def kill_as_leader(url):
    """Makes the member the leader and kills it, so that the others have to elect another one."""
    if wait_for("a member leads", leading_member) != url:
        listed = etcdctl("member", "list")["members"]
        etcdctl("move-leader", next(f"{one['ID']:x}" for one in listed if url in one["clientURLs"]))
        wait_for(f"{url} leads", lambda: leading_member() == url)
    os.kill(int(setting("CLIENTS_PIDS").split(",")[members().index(url)]), signal.SIGKILL)
