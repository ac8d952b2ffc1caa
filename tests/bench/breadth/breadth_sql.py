"""The cases that end in PostgreSQL, and their baselines with psql."""

import json
from pathlib import Path

import breadth_inputs as inputs
from breadth_run import Run, edit
from readings_hosts import Device

WORDS_IN = 100  # one message in so many has a word for a number
DEVICES = 5


class Database:
    def __init__(self, run: Run) -> None:
        self.run = run
        self.server = run.servers.postgres()
        self.server.query("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
        self.url = f"postgres://postgres@{run.reach(self.server.socket)}/postgres"

    def device(self, *options: str | Path, table_keys: str = "") -> Device:
        device = self.run.device("--to", self.url, *options)
        if table_keys:
            edit(device, 'table = "records"\n', f'table = "records"\n{table_keys}\n')
        self.server.query(device.run("target", "schema", "db").output)
        return device

    def rows(self) -> int:
        return int(self.server.query("SELECT count(*) FROM records"))

    def psql(self, script: str) -> None:
        self.run.call(str(self.server.programs / "psql"), "-Xq", "-v", "ON_ERROR_STOP=1", self.url, text=script)


def write_csv(run: Run, columns: int, encoding: str = "utf-8") -> Path:
    path = run.directory / "in" / "logger.csv"
    path.parent.mkdir()
    path.write_text(inputs.csv_text(run.chance, run.items, columns), encoding=encoding)
    return path


def follow_csv(run: Run, database: Database, columns: int, *options: str) -> Device:
    options += ("--time-column", "time", "--time-zone", "UTC")
    if "--sample" not in run.call(str(run.program), "init", "--help"):  # an older release, with --against
        options += tuple(f"--column={name}:real" for name in inputs.column_names(columns)[1:])
    return database.device("--from", write_csv(run, columns), "--follow", *options)


def csv_to_table(run: Run, columns: int) -> None:
    database = Database(run)
    device = follow_csv(run, database, columns)
    with run.timed():
        device.run("sync")
    run.expect(database.rows())


def copy_csv(run: Run, columns: int) -> None:
    database, path = Database(run), write_csv(run, columns)
    numbers = ", ".join(f"{name} double precision" for name in inputs.column_names(columns)[1:])
    database.server.query(f"CREATE TABLE records (time timestamptz, {numbers})")
    with run.timed():
        database.psql(f"\\copy records FROM '{path}' CSV HEADER")
    run.expect(database.rows())


def refill_table(run: Run, columns: int) -> None:
    database = Database(run)
    device = follow_csv(run, database, columns, "--keep-delivered", "30d")
    device.run("sync")
    database.server.query("TRUNCATE records")
    with run.timed():
        device.run("refill", "start", "--target", "db", "--since", "1h", "--yes")
        device.run("sync")
    run.expect(database.rows())


def queue_messages(run: Run, database: Database, words: int, table_keys: str = "") -> Device:
    log = run.write("in/messages.log", inputs.readings(run.chance, run.items, words))
    columns = ["--column", "device", "--column", "number:bigint", "--column", "voltage:real"]
    return database.device("--from", log, "--follow", "--split", "lines", *columns, table_keys=table_keys)


def words_to_table(run: Run) -> None:
    database = Database(run)
    device = queue_messages(run, database, run.items // WORDS_IN)
    with run.timed():
        device.run("sync", allow=[1])
    run.expect(
        database.rows(),
        run.items - json.loads(device.run("status", "--json", allow=[1, 75]).output)["quarantine"]["records"],
    )


def upserts_to_table(run: Run) -> None:
    database = Database(run)
    keys = 'mode = "upsert"\neffect_key = { payload_field = "device" }\nversion_column = "number"'
    device = queue_messages(run, database, 0, keys)
    with run.timed():
        device.run("sync")
    run.expect(int(database.server.query("SELECT max(number) + 1 FROM records")))
    run.expect(database.rows(), DEVICES)


def insert_messages(run: Run) -> None:
    """A statement for each 1,000 rows."""
    database = Database(run)
    database.server.query("CREATE TABLE records (device text, number bigint, voltage real)")
    rows = [
        "('{device}', {number}, {voltage})".format(**json.loads(one)) for one in inputs.readings(run.chance, run.items)
    ]
    statements = [f"INSERT INTO records VALUES {','.join(rows[at : at + 1000])};" for at in range(0, len(rows), 1000)]
    with run.timed():
        database.psql("\n".join(statements))
    run.expect(database.rows())
