groups:
  - name: swarmlet
    rules:
      - alert: CoordinatorAway
        expr: up{job="stratoswarm"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The coordinator {{ $labels.instance }} does not answer.
          description: Work goes on, and nothing can be changed. On its machine, see  stratoswarm cluster status.

      # While the coordinator is away nobody knows how the devices are.
      - alert: DeviceAway
        expr: up{job="swarmlet"} == 0 and on () up{job="stratoswarm"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The device {{ $labels.name }} does not answer.
          description: "See why:  stratoswarm nodes inspect {{ $labels.name }}"

      - alert: DeviceHot
        expr: swarmlet_ailment{ailment="hot"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The processor of {{ $labels.name }} is so hot that it slows down.
          description: Cool the device, or give it less work.

      - alert: DeviceLowOnDisk
        expr: swarmlet_ailment{ailment=~"disk-.+"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.name }} needs a look ({{ $labels.ailment }}).
          description: "See how much is free:  stratoswarm nodes inspect {{ $labels.name }}"

      # A short cable shows for moments only.
      - alert: DeviceLowVoltage
        expr: max_over_time(swarmlet_ailment{ailment="low-voltage"}[15m]) == 1
        labels: {severity: warning}
        annotations:
          summary: The supply voltage of {{ $labels.name }} is too low.
          description: Use the board's own power supply and a short cable.

      - alert: WorkWaits
        expr: stratoswarm_workloads{state=~"pending|starting"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Workloads that do not run yet ({{ $labels.state }}): {{ $value }}."
          description: See which with  stratoswarm ps, and why with  stratoswarm why NAME.

      - alert: WorkDown
        expr: stratoswarm_workloads_down > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Workloads that run nowhere, since their devices are down: {{ $value }}."
          description: See which with  stratoswarm problems.

      - alert: UpdateFailed
        expr: stratoswarm_updates_failed > stratoswarm_updates_failed offset 15m
        labels: {severity: warning}
        annotations:
          summary: An update has failed.
          description: See which and why with  stratoswarm problems.

      # What failed is listed for a week: only what is new is news.
      - alert: WorkFailed
        expr: stratoswarm_workloads{state="failed"} > stratoswarm_workloads{state="failed"} offset 15m
        labels: {severity: warning}
        annotations:
          summary: A workload has failed.
          description: See which with  stratoswarm problems, and why with  stratoswarm logs NAME.

      - alert: CoordinatorLowOnDisk
        expr: stratoswarm_disk_free_bytes / stratoswarm_disk_size_bytes < 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The disk of the coordinator {{ $labels.instance }} is nearly full.
          description: Once it is full, only removals and states of nodes are recorded.
