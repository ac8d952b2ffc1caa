"""The table of cases."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import breadth_files as files
import breadth_service as service
import breadth_sql as sql
from breadth_run import Run


@dataclass(frozen=True)
class Case:
    name: str
    small: int  # items
    large: int
    ours: Callable[[Run], None]
    baseline: Callable[[Run], None]
    has_link: bool = True
    is_new: bool = False  # --against is not asked to run it


def with_columns(name: str, large: int, columns: int, ours: Callable[..., None], baseline: Callable[..., None]) -> Case:
    return Case(name, 500, large, partial(ours, columns=columns), partial(baseline, columns=columns))


def local(
    name: str, large: int, ours: Callable[[Run], None], baseline: Callable[[Run], None], is_new: bool = False
) -> Case:
    return Case(name, 500, large, ours, baseline, has_link=False, is_new=is_new)


CASES = [
    with_columns("csv_5", 50_000, 5, sql.csv_to_table, sql.copy_csv),
    with_columns("csv_40", 20_000, 40, sql.csv_to_table, sql.copy_csv),
    with_columns("refill", 20_000, 5, sql.refill_table, sql.copy_csv),
    with_columns("points", 50_000, 10, files.csv_to_points, files.curl_points),
    Case("sql_words", 1000, 10_000, sql.words_to_table, sql.insert_messages),
    Case("sql_upserts", 1000, 10_000, sql.upserts_to_table, sql.insert_messages),
    Case("log_http", 500, 100_000, files.log_to_http, files.curl_log),
    Case("log_gateway", 500, 50_000, files.log_through_gateway, files.curl_log),
    Case("log_mqtt", 50, 1000, files.log_to_broker, files.publish_log),
    Case("photos_s3", 3, 60, files.photos_to_store, files.upload_photos),
    Case("photos_directory", 3, 60, files.photos_to_directory, files.copy_photos, has_link=False),
    local("log_batches", 100_000, files.log_to_batches, files.gzip_log, is_new=True),
    local("init", 100_000, partial(files.read_sample, columns=40), partial(files.convert_sample, columns=40), True),
    local("send_http", 20_000, partial(service.send_lines, scheme=""), service.accept_requests),
    local("send_mqtt", 20_000, partial(service.send_lines, scheme="mqtt://"), service.accept_requests),
    local("send_nats", 20_000, partial(service.send_lines, scheme="nats://"), service.accept_requests),
    local("quarantine", 5000, service.enter_quarantine, service.accept_publishes),
    local("requeue", 5000, service.requeue, service.accept_publishes),
    local("export", 50_000, service.export, service.accept_requests),
    local("tail", 100_000, service.accept_with_tail, service.accept_requests, is_new=True),
    local("expect", 100_000, service.accept_expected, service.accept_requests, is_new=True),
]
