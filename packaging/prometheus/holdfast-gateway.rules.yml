# Prometheus alert rules for a holdfast gateway and its fleet. Several gateways must share the fleet view
# (docs/guides/fleet/fleet.md); the fleet's rules take the maximum over them.
# Adjust HoldfastDeviceBacklogOld and HoldfastFleetIncomplete to the longest outage that you expect.
groups:
  - name: holdfast-gateway
    rules:
      - alert: HoldfastGatewayNotScraped
        expr: up{job="holdfast-gateway"} == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus cannot scrape the gateway {{ $labels.instance }}"
          description: "Check the host, the service and the network."

      - alert: HoldfastGatewayNotReceiving
        expr: holdfast_gateway_transport_up == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The gateway {{ $labels.instance }} receives nothing over {{ $labels.transport }}"
          description: "Its page gives the cause."

      - alert: HoldfastGatewayNoDevices
        expr: holdfast_gateway_enrolled_keys == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The devices file of {{ $labels.instance }} is empty, so all bundles are refused"
          description: "Restore the file, or enrol a device."

      - alert: HoldfastGatewayTargetDown
        expr: holdfast_gateway_target_up == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The gateway {{ $labels.instance }} cannot deliver to {{ $labels.target }}"
          description: "Its page gives the cause. The devices keep their records."

      # A slow target, or one that fails on some records. Such an alert can lapse between two attempts of a device.
      - alert: HoldfastGatewayTargetDegraded
        expr: >-
          max by (job, instance, target) (label_replace(
            max_over_time(holdfast_gateway_alert{about!="", code!="records_dropped"}[2m]),
            "target", "$1", "about", "(.*)"))
          and on (job, instance, target) max_over_time(holdfast_gateway_target_up[15m]) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The target {{ $labels.target }} of {{ $labels.instance }} works, but has a lasting alert"
          description: "It may be slow, or fail on some records. The gateway's page gives the cause and the remedy."

      # The fleet's rules and the rules above cover the other codes.
      - alert: HoldfastGatewayFault
        expr: holdfast_gateway_alert{about="", code!~"devices_(refused|held|late|need_attention|lost_data)|no_devices|records_(gone|unaccounted)|times_untrusted"} == 1 or holdfast_gateway_alert{code="config_changed"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The gateway {{ $labels.instance }} has the alert {{ $labels.code }}"
          description: "Its page gives the cause and the remedy."

      - alert: HoldfastGatewayRecordsDropped
        expr: increase(holdfast_gateway_target_records_total{outcome="dropped"}[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "The optional target {{ $labels.target }} of {{ $labels.instance }} has missed records"
          description: "Repair the target, raise its backlog_bytes, or give the gateway a [spool]."

      - alert: HoldfastGatewayUnknownDevices
        expr: increase(holdfast_gateway_refusals_total{code="device_unknown"}[30m]) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Devices that are not enrolled keep contacting {{ $labels.instance }}"
          description: "Run `holdfast gateway pending`."

  - name: holdfast-fleet
    rules:
      - alert: HoldfastDeviceLate
        expr: max by (job, site) (holdfast_fleet_device_problem{state="late"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Device {{ $labels.site }} is late"
          description: "Check its power and uplink, or unload its stick."

      - alert: HoldfastDeviceRefused
        expr: max by (job, site, code) (holdfast_fleet_device_problem{refused="true", state="attention"})
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The gateway does not take the records of {{ $labels.site }} ({{ $labels.code }})"
          description: "The gateway's page gives the cause and the remedy."

      - alert: HoldfastDeviceNeedsAttention
        expr: max by (job, site, code) (holdfast_fleet_device_problem{refused="false", state="attention", code!~"records_(gone|unaccounted)|times_untrusted"})
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Device {{ $labels.site }} reports {{ $labels.code }}"
          description: "The gateway's page gives the cause. For a device's own fault, run `holdfast status` there."

      - alert: HoldfastDeviceNeverSeen
        expr: max by (job, site) (holdfast_fleet_device_problem{state="never_seen"})
        for: 7d
        labels:
          severity: warning
        annotations:
          summary: "Device {{ $labels.site }} is enrolled, but has made no contact for a week"
          description: "Check the device, or remove its line from the devices file."

      - alert: HoldfastDeviceBacklogOld
        expr: max by (job) (holdfast_fleet_oldest_age_seconds) > 7 * 24 * 3600
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "A device has reported records that are over a week old"
          description: "`holdfast fleet` shows which."

      # These last until `holdfast alert clear` at the gateway.
      - alert: HoldfastRecordsUnaccounted
        expr: max by (job, site) (holdfast_fleet_device_unaccounted_records)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} confirmed records of {{ $labels.site }} may be missing"
          description: "If the hub was restored or rebuilt, follow docs/guides/fleet/recovery.md."

      - alert: HoldfastRecordsGone
        expr: max by (job, site) (holdfast_fleet_device_gone_records)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} records of {{ $labels.site }} are gone"
          description: "`holdfast fleet --complete 0s` gives the period."

      - alert: HoldfastDevicesLostData
        expr: max by (job) (holdfast_fleet_uncounted_loss_devices) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} devices have lost an unknown amount of data"
          description: "`holdfast fleet` shows which."

      - alert: HoldfastTimesUntrusted
        expr: max by (job, site) (holdfast_fleet_device_untrusted_time_records)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} records of {{ $labels.site }} may have wrong times"
          description: "Give the device the time, by NTP or from the gateway."

      - alert: HoldfastFleetIncomplete
        expr: max by (job) (holdfast_fleet_complete_age_seconds) > 7 * 24 * 3600
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "A site's data has been incomplete for over a week"
          description: "`holdfast fleet --complete 7d` shows which."
