"""gauge.py VALUE: exports one value of the gauge pump_speed with the OpenTelemetry SDK.

The environment configures the exporter. Prints the value and its time in milliseconds.
"""

# mypy: disable-error-code="import"
import sys

from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader, MetricExportResult

reader = InMemoryMetricReader()
MeterProvider([reader]).get_meter("pump").create_gauge("pump_speed").set(int(sys.argv[1]))
data = reader.get_metrics_data()
if OTLPMetricExporter().export(data) != MetricExportResult.SUCCESS:
    sys.exit("the export failed")
point = data.resource_metrics[0].scope_metrics[0].metrics[0].data.data_points[0]
print(point.value, point.time_unix_nano // 10**6)
