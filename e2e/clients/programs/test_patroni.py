"""Patroni runs two PostgreSQL servers. It keeps its leader's key on a lease and watches it, both by the JSON gateway."""

import base64
import contextlib
import json
import os
import secrets
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from urllib.parse import urlsplit

import psutil
import psycopg
import pytest
from support import etcdctl, kill_as_leader, members, spare_ports, wait_for

SCOPE = "orders"
PASSWORD = secrets.token_hex()
# PostgreSQL refuses to run as root. The other user keeps the right to read, since Python and its packages may lie in root's home.
USER = "postgres"
AS_USER = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups"]
AS_USER += ["--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]


def postgresql_programs():
    """The folder of Debian's newest PostgreSQL. Without one, Patroni looks on the PATH."""
    folders = [program.parent for program in Path("/usr/lib/postgresql").glob("*/bin/postgres")]
    return str(max(folders, key=lambda folder: float(folder.parent.name), default=""))


def configuration(name, folder, sql_port, rest_port):
    user = lambda name: {"username": name, "password": PASSWORD}
    address = lambda port: {"listen": f"127.0.0.1:{port}", "connect_address": f"127.0.0.1:{port}"}
    return {
        "scope": SCOPE,
        "name": name,
        "etcd3": {"hosts": [urlsplit(url).netloc for url in members()]},
        "restapi": address(rest_port),
        "watchdog": {"mode": "off"},
        "bootstrap": {
            # Patroni accepts no shorter lease.
            "dcs": {"ttl": 20, "loop_wait": 1, "retry_timeout": 9},
            "initdb": ["no-sync", {"locale": "C"}, {"encoding": "UTF8"}],
        },
        "postgresql": {
            **address(sql_port),
            "bin_dir": postgresql_programs(),
            "data_dir": str(folder / "data"),
            "pgpass": str(folder / "pgpass"),
            "authentication": {"superuser": user("postgres"), "replication": user("replicator")},
            "pg_hba": ["host all all 127.0.0.1/32 md5", "host replication all 127.0.0.1/32 md5"],
            "parameters": {"fsync": "off", "shared_buffers": "16MB", "unix_socket_directories": ""},
            "basebackup": ["no-sync", {"checkpoint": "fast"}],
        },
    }


class Server:
    """A Patroni with its PostgreSQL."""

    def __init__(self, name, folder, sql_port, rest_port):
        self.name, self.folder, self.port = name, folder, sql_port
        # JSON is YAML, too.
        (folder / "patroni.yml").write_text(json.dumps(configuration(name, folder, sql_port, rest_port)))
        command = [sys.executable, "-m", "patroni", "patroni.yml"]
        if os.geteuid() == 0:
            shutil.chown(folder, USER, USER)
            command = AS_USER + command
        self.patroni = psutil.Popen(command, cwd=folder, stdin=subprocess.DEVNULL)

    def sql(self, statement):
        """The first column of the rows, if there are any."""
        with psycopg.connect(host="127.0.0.1", port=self.port, user="postgres", password=PASSWORD, autocommit=True) as session:
            result = session.execute(statement)
            return [row[0] for row in result] if result.description else []

    def wait_for(self, statement, rows):
        wait_for(f"{self.name} answers {rows} to {statement}", lambda: self.sql(statement) == rows, psycopg.Error)

    def member(self):
        """The member that this Patroni is connected to."""
        ports = {one.raddr.port for one in self.patroni.net_connections() if one.status == psutil.CONN_ESTABLISHED}
        return next((url for url in members() if urlsplit(url).port in ports), None)

    def kill(self):
        """Ends both without a word to the store or to the other server."""
        if self.patroni.poll() is None:
            self.patroni.kill()
            self.patroni.wait()
        # PostgreSQL is no child of Patroni. This signal ends it as a crash does, but frees its shared memory.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            lock = self.folder / "data" / "postmaster.pid"
            os.kill(abs(int(lock.read_text().split()[0])), signal.SIGQUIT)
            wait_for(f"PostgreSQL of {self.name} ends", lambda: not lock.exists())


def stored(name):
    """A key of Patroni's with its value as text, or None."""
    found = etcdctl("get", f"/service/{SCOPE}/{name}").get("kvs")
    return found and {**found[0], "value": base64.b64decode(found[0].get("value", "")).decode()}


def stored_position():
    status = stored("status")
    return json.loads(status["value"])["optime"] if status else 0


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    """The primary and the replica. Both start at once and compete for the first place."""
    ports = iter(spare_ports())
    with contextlib.ExitStack() as stack:
        both = {}
        for name in ["a", "b"]:
            both[name] = Server(name, tmp_path_factory.mktemp(name), next(ports), next(ports))
            stack.callback(both[name].kill)
        primary = both.pop(wait_for("Patroni has a leader", lambda: stored("leader"))["value"])
        yield primary, *both.values()


def test_one_server_is_elected_and_the_other_follows(servers):
    primary, replica = servers
    primary.wait_for("SELECT pg_is_in_recovery()", [False])
    replica.wait_for("SELECT pg_is_in_recovery()", [True])


def test_a_row_is_replicated(servers):
    primary, replica = servers
    primary.sql("CREATE TABLE items AS SELECT 1 AS id")
    replica.wait_for("SELECT id FROM items", [1])


def test_the_leader_stays_when_its_member_is_killed(servers):
    primary, replica = servers
    leader, started = stored("leader"), primary.sql("SELECT pg_postmaster_start_time()")
    kill_as_leader(wait_for("the primary is connected to a member", primary.member))
    primary.sql("INSERT INTO items VALUES (2)")
    # The leader alone stores how far its log is, each time after it has renewed its lease.
    (position,) = primary.sql("SELECT pg_current_wal_flush_lsn() - '0/0'")
    wait_for("the primary stores its position", lambda: stored_position() >= position)
    assert stored("leader") == leader
    # Patroni restarts a primary that it demotes.
    assert primary.sql("SELECT pg_postmaster_start_time()") == started
    replica.wait_for("SELECT id FROM items ORDER BY id", [1, 2])


def test_the_replica_takes_over_with_the_rows_when_the_primary_is_killed(servers):
    primary, replica = servers
    primary.kill()
    replica.wait_for("SELECT pg_is_in_recovery()", [False])
    assert stored("leader")["value"] == replica.name
    replica.sql("INSERT INTO items VALUES (3)")
    assert replica.sql("SELECT id FROM items ORDER BY id") == [1, 2, 3]
