# Run with: promtool test rules packaging/prometheus/holdfast-gateway.rules.test.yml
# Each check lists every alert that fires at that time.
rule_files:
  - holdfast-gateway.rules.yml
evaluation_interval: 30m
tests:
  - name: a healthy gateway, a new device and a device in an outage raise nothing
    interval: 5m
    input_series:
      - {series: 'up{instance="a", job="holdfast-gateway"}', values: '1x24'}
      - {series: 'holdfast_gateway_transport_up{instance="a", transport="http"}', values: '1x24'}
      - {series: 'holdfast_gateway_enrolled_keys{instance="a"}', values: '3x24'}
      - {series: 'holdfast_gateway_target_up{instance="a", target="hub"}', values: '1x24'}
      - {series: 'holdfast_gateway_refusals_total{instance="a", code="device_unknown"}', values: '0 5x23'}
      - {series: 'holdfast_fleet_device_problem{site="new", refused="false", state="never_seen"}', values: '1x24'}
      - {series: 'holdfast_fleet_device_problem{site="ship", refused="false", state="waiting"}', values: '1x24'}
      - {series: 'holdfast_fleet_oldest_age_seconds{instance="a"}', values: '7200x24'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: each fault raises one alert, however many gateways report it
    interval: 5m
    input_series:
      - {series: 'up{instance="c", job="holdfast-gateway"}', values: '0x24'}
      - {series: 'holdfast_gateway_transport_up{instance="a", transport="nats"}', values: '0x24'}
      - {series: 'holdfast_gateway_enrolled_keys{instance="d"}', values: '0x24'}
      - {series: 'holdfast_gateway_alert{instance="d", code="no_devices"}', values: '1x24'}
      - {series: 'holdfast_gateway_alert{instance="a", code="devices_late"}', values: '1x24'}
      - {series: 'holdfast_gateway_alert{instance="a", code="fleet_file"}', values: '1x24'}
      - {series: 'holdfast_gateway_target_up{instance="a", target="hub"}', values: '0x24'}
      - {series: 'holdfast_gateway_target_records_total{instance="a", outcome="dropped"}', values: '0+9x24'}
      - {series: 'holdfast_gateway_refusals_total{instance="a", code="device_unknown"}', values: '0+5x24'}
      - {series: 'holdfast_fleet_device_problem{instance="a", site="t1", state="late"}', values: '1x24'}
      - {series: 'holdfast_fleet_device_problem{instance="b", site="t1", state="late"}', values: '1x24'}
      - {series: 'holdfast_fleet_device_problem{site="t2", refused="true", state="attention"}', values: '1x24'}
      - {series: 'holdfast_fleet_device_problem{site="t3", refused="false", state="attention"}', values: '1x24'}
      - {series: 'holdfast_fleet_oldest_age_seconds{instance="a"}', values: '700000x24'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="HoldfastGatewayNotScraped"}', value: 1}
          - {labels: '{alertname="HoldfastGatewayNotReceiving"}', value: 1}
          - {labels: '{alertname="HoldfastGatewayNoDevices"}', value: 1}
          - {labels: '{alertname="HoldfastGatewayTargetDown"}', value: 1}
          - {labels: '{alertname="HoldfastGatewayFault"}', value: 1}
          - {labels: '{alertname="HoldfastGatewayRecordsDropped"}', value: 1}
          - {labels: '{alertname="HoldfastGatewayUnknownDevices"}', value: 1}
          - {labels: '{alertname="HoldfastDeviceLate"}', value: 1}
          - {labels: '{alertname="HoldfastDeviceRefused"}', value: 1}
          - {labels: '{alertname="HoldfastDeviceNeedsAttention"}', value: 1}
          - {labels: '{alertname="HoldfastDeviceBacklogOld"}', value: 1}

  - name: a slow target and one that fails on some records are degraded, and one that is down is only down
    interval: 1m
    input_series:
      - {series: 'holdfast_gateway_target_up{instance="a", target="slow"}', values: '1x70'}
      - {series: 'holdfast_gateway_alert{instance="a", about="slow", code="spool_advised"}', values: '1x70'}
      - {series: 'holdfast_gateway_target_up{instance="a", target="some"}', values: '1x58 0x3 1x7'}
      - {series: 'holdfast_gateway_alert{instance="a", about="some", code="server_error"}', values: '1x70'}
      - {series: 'holdfast_gateway_target_up{instance="a", target="down"}', values: '0x70'}
      - {series: 'holdfast_gateway_alert{instance="a", about="down", code="unreachable"}', values: '1x70'}
    promql_expr_test:
      - expr: count by (alertname, target) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="HoldfastGatewayTargetDegraded", target="slow"}', value: 1}
          - {labels: '{alertname="HoldfastGatewayTargetDegraded", target="some"}', value: 1}
          - {labels: '{alertname="HoldfastGatewayTargetDown", target="down"}', value: 1}

  - name: a device that is never seen raises an alert after a week
    interval: 5m
    input_series:
      - {series: 'holdfast_fleet_device_problem{site="new", refused="false", state="never_seen"}', values: '1x2030'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 169h
        exp_samples:
          - {labels: '{alertname="HoldfastDeviceNeverSeen"}', value: 1}

  - name: each loss in the balance raises one alert
    interval: 5m
    input_series:
      - {series: 'holdfast_fleet_device_unaccounted_records{site="a"}', values: '50x24'}
      - {series: 'holdfast_fleet_device_problem{site="a", refused="false", state="attention", code="records_unaccounted"}', values: '1x24'}
      - {series: 'holdfast_gateway_alert{instance="a", about="", code="records_unaccounted"}', values: '1x24'}
      - {series: 'holdfast_fleet_device_gone_records{site="b"}', values: '520x24'}
      - {series: 'holdfast_fleet_device_untrusted_time_records{site="c"}', values: '20x24'}
      - {series: 'holdfast_fleet_uncounted_loss_devices{instance="a"}', values: '1x24'}
      - {series: 'holdfast_fleet_complete_age_seconds{instance="a"}', values: '700000x24'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="HoldfastRecordsUnaccounted"}', value: 1}
          - {labels: '{alertname="HoldfastRecordsGone"}', value: 1}
          - {labels: '{alertname="HoldfastDevicesLostData"}', value: 1}
          - {labels: '{alertname="HoldfastTimesUntrusted"}', value: 1}
          - {labels: '{alertname="HoldfastFleetIncomplete"}', value: 1}
