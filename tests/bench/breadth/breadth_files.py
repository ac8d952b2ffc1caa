"""The cases that begin with files, and their baselines."""

import gzip
import json
from pathlib import Path
from urllib.parse import urlencode

import breadth_inputs as inputs
from breadth_run import S3_SECRET, S3_USER, LineCounter, Run, edit, program_named, start_minio
from breadth_sql import write_csv
from field_host import reserve_port, wait_until
from readings_hosts import Device, Gateway
from readings_servers import start_mosquitto
from soak_producers import HOST, http_request

LINES_A_REQUEST = 1000


def post_lines(run: Run, url: str, lines: list[str]) -> list[str]:
    """The arguments with which curl posts them over one connection."""
    arguments = []
    for at in range(0, len(lines), LINES_A_REQUEST):
        body = run.write(f"bodies/{at}", lines[at : at + LINES_A_REQUEST])
        arguments += ["--next", "-sSf", "-H", "Expect:", "-o", "/dev/null", "--data-binary", f"@{body}", url]
    return arguments[1:]


def follow_log(run: Run, *options: str | Path) -> Device:
    log = run.write("in/pump.log", inputs.log_lines(run.chance, run.items))
    return run.device("--from", log, "--follow", "--split", "lines", *options)


def log_to_http(run: Run) -> None:
    sink = LineCounter(run.cleanup)
    device = follow_log(run, "--to", f"http://{run.reach(sink.server_port)}/logs")
    edit(device, 'type = "http"\n', f'type = "http"\nbody = "lines"\nbatch = {LINES_A_REQUEST}\n')
    with run.timed():
        device.run("sync")
    run.expect(sum(sink.counts))


def curl_log(run: Run) -> None:
    sink = LineCounter(run.cleanup)
    arguments = post_lines(run, f"http://{run.reach(sink.server_port)}/logs", inputs.log_lines(run.chance, run.items))
    with run.timed():
        run.call("curl", *arguments)
    run.expect(sum(sink.counts))


def log_to_batches(run: Run) -> None:
    device = follow_log(run, "--to", run.directory / "out", "--batch")
    with run.timed():
        device.run("sync")
    run.expect(sum(gzip.decompress(path.read_bytes()).count(b"\n") for path in run.directory.glob("out/*/*.gz")))


def gzip_log(run: Run) -> None:
    log = run.write("pump.log", inputs.log_lines(run.chance, run.items))
    with run.timed():
        run.call("gzip", "--synchronous", log)


def log_through_gateway(run: Run) -> None:
    sink, port = LineCounter(run.cleanup), reserve_port(run.cleanup)
    hub = Gateway(run.program, run.directory / "hub", run.cleanup)
    run.boxes.append(hub)
    options = ["--spool", "--listen", f"{HOST}:{port}", "--to", f"http://{HOST}:{sink.server_port}/logs"]
    hub.run("gateway", "init", ".", *options, *hub.web_options)
    edit(hub, 'type = "http"\n', f'type = "http"\nbody = "lines"\nbatch = {LINES_A_REQUEST}\n')
    device = follow_log(
        run, "--gateway", f"http://{run.reach(port)}", "--gateway-key", hub.directory / "gateway.key.pub"
    )
    hub.run("gateway", "add", device.directory / "device.key.pub", "bench", ">")
    hub.file.write_text(hub.file.read_text() + '\n[control]\nsocket = "control.sock"\n')
    hub.start()
    with run.timed():
        device.run("sync")
        hub.run("sync")
    run.expect(sum(sink.counts))


def start_broker(run: Run) -> tuple[str, Path]:
    port = start_mosquitto(run.directory / "broker", run.cleanup)
    return run.reach(port), run.directory / "broker" / "log"


def expect_publishes(run: Run, log: Path) -> None:
    wait_until(lambda: log.read_text().count("Received PUBLISH") >= run.items)
    run.expect(log.read_text().count("Received PUBLISH"))


def log_to_broker(run: Run) -> None:
    address, log = start_broker(run)
    device = follow_log(run, "--to", f"mqtt://{address}")
    edit(device, 'type = "mqtt"\n', 'type = "mqtt"\nallow_discard = true\nrecords_per_second = 1000000\n')
    with run.timed():
        device.run("sync")
    expect_publishes(run, log)


def publish_log(run: Run) -> None:
    address, log = start_broker(run)
    text = "".join(f"{line}\n" for line in inputs.log_lines(run.chance, run.items))
    with run.timed():
        run.call("mosquitto_pub", "-L", f"mqtt://{address}/log", "-q", "1", "-l", text=text)
    expect_publishes(run, log)


def ask_influxdb(run: Run, query: str) -> bytes:
    return http_request(run.servers.influxdb(), "/query?" + urlencode({"db": "bench", "q": query}), b"")


def new_bucket(run: Run) -> str:
    ask_influxdb(run, "DROP DATABASE bench; CREATE DATABASE bench")
    return f"http://{run.reach(run.servers.influxdb())}"


def expect_points(run: Run) -> None:
    counts = json.loads(ask_influxdb(run, "SELECT count(channel_1) FROM /./"))
    run.expect(counts["results"][0]["series"][0]["values"][0][1])


def csv_to_points(run: Run, columns: int) -> None:
    options = [
        "--time-column",
        "time",
        "--time-zone",
        "UTC",
        "--preset",
        "influxdb",
        "--to",
        new_bucket(run) + "?db=bench",
    ]
    device = run.device("--from", write_csv(run, columns), "--follow", *options)
    with run.timed():
        device.run("sync")
    expect_points(run)


def curl_points(run: Run, columns: int) -> None:
    names, *rows = (line.split(",")[1:] for line in inputs.csv_text(run.chance, run.items, columns).splitlines())
    points = [f"logger {','.join(map('='.join, zip(names, row)))} {number}" for number, row in enumerate(rows)]
    arguments = post_lines(run, new_bucket(run) + "/write?db=bench&precision=s", points)
    with run.timed():
        run.call("curl", *arguments)
    expect_points(run)


def read_sample(run: Run, columns: int) -> None:
    options = ["--follow", "--time-zone", "UTC", "--encoding", "windows-1250", "--to", f"postgres://me@{HOST}:1/river"]
    device, path = run.new_device(), write_csv(run, columns)
    with run.timed():
        device.run("init", ".", "--from", path, *options)
    run.expect(sum(name in device.file.read_text() for name in inputs.column_names(columns)), columns)


def convert_sample(run: Run, columns: int) -> None:
    path = write_csv(run, columns)
    with run.timed():
        run.call("iconv", "-f", "windows-1250", "-o", run.directory / "converted", path)


def send_photos(run: Run, *options: str | Path) -> None:
    inputs.write_photos(run.chance, run.directory / "card", run.items)
    device = run.device("--from", run.directory / "card", "--keep-files", *options)
    edit(device, 'type = "directory"\n', 'type = "directory"\nready = "renamed"\n')
    with run.timed():
        device.run("sync")


def rclone(run: Run, *arguments: str | Path) -> str:
    """It fails with a private CA bundle in the environment, which plain HTTP does not need."""
    return run.call("env", "-u", "AWS_CA_BUNDLE", program_named("rclone"), "--config", "/dev/null", *arguments)


def photos_to_directory(run: Run) -> None:
    send_photos(run, "--to", run.directory / "out")
    run.expect(len(list(run.directory.glob("out/**/*.JPG"))))


def copy_photos(run: Run) -> None:
    """holdfast confirms only what is on the disk, so the copy is synced too."""
    inputs.write_photos(run.chance, run.directory / "card", run.items)
    with run.timed():
        rclone(run, "copy", run.directory / "card", run.directory / "out")
        run.call("sync", "-f", run.directory / "out")


def store_options(address: str) -> list[str]:
    login = ["--s3-access-key-id", S3_USER, "--s3-secret-access-key", S3_SECRET]
    return ["--s3-provider", "Minio", "--s3-endpoint", f"http://{address}", *login]


def new_store(run: Run) -> tuple[str, list[str]]:
    """Its address behind the link, and rclone's options for reaching it directly."""
    port = run.servers.shared("minio", start_minio)
    direct = store_options(f"{HOST}:{port}")
    rclone(run, "mkdir", ":s3:photos", *direct)
    run.cleanup.callback(rclone, run, "purge", ":s3:photos", *direct)
    return run.reach(port), direct


def photos_to_store(run: Run) -> None:
    address, direct = new_store(run)
    send_photos(run, "--to", f"s3://{S3_USER}:{S3_SECRET}@photos", "--endpoint", f"http://{address}")
    run.expect(rclone(run, "lsf", "-R", ":s3:photos", *direct).count(".JPG"))


def upload_photos(run: Run) -> None:
    address, _ = new_store(run)
    inputs.write_photos(run.chance, run.directory / "card", run.items)
    with run.timed():
        rclone(run, "copy", run.directory / "card", ":s3:photos", *store_options(address))
