# Alerts for Prometheus. One `job` is one cluster.
#
# The agents decide what is a trouble ([troubles] of their configuration), so that an alert and `patina status` agree. These rules only
# say how long one may last before somebody is told.
groups:
  - name: patina
    rules:
      - alert: PatinaCertificate
        expr: patina_trouble{kind="certificate"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} runs out, or cannot be used"
          description: "Put a new certificate and its key in the place of the old ones; that needs no restart. `patina status` says more."
          runbook_url: file:///usr/share/patina/monitoring/troubles.md#a-certificate-runs-out

      - alert: PatinaDisk
        expr: patina_trouble{kind="disk"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full, fills fast, or refuses writes"
          description: "Make room or enlarge the disk. Never delete the database's -wal file. `patina status` says more."
          runbook_url: file:///usr/share/patina/monitoring/troubles.md#a-disk-fills

      - alert: PatinaClock
        expr: patina_trouble{kind="clock"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} has jumped, or is apart from another host's"
          description: "Compare `date -u` on the hosts, and have one service keep each clock. `patina status` says more."
          runbook_url: file:///usr/share/patina/monitoring/troubles.md#a-clock-jumps-or-is-apart

      # Every host says this, so there is one alert for all.
      - alert: PatinaHostCutOff
        expr: count by (job) (patina_trouble{kind="cut_off"} > 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A host of {{ $labels.job }} is down or cut off, as {{ $value }} hosts say"
          description: "Start its agent, or see that UDP passes both ways between it and the others. `patina status` says more."
          runbook_url: file:///usr/share/patina/monitoring/troubles.md#a-host-is-cut-off

      - alert: PatinaHostBehind
        expr: patina_trouble{kind="behind"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is behind, so its readers see old rows"
          description: "Look at its other troubles, its disk and its network. `patina status` says more."
          runbook_url: file:///usr/share/patina/monitoring/troubles.md#a-host-is-behind

      # Every host says this, so there is one alert for all.
      - alert: PatinaTableGrows
        expr: count by (job) (patina_trouble{kind="growing_table"} > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A table of {{ $labels.job }} grows without a break"
          description: "Find its writer and delete what nobody needs, or name it in troubles.growing_tables. `patina status` says more."
          runbook_url: file:///usr/share/patina/monitoring/troubles.md#a-table-grows

      - alert: PatinaSlowSubscriber
        expr: patina_trouble{kind="slow_subscriber"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A program that follows a query at {{ $labels.instance }} does not keep up"
          description: "Restart or mend that program. `patina status` says more."
          runbook_url: file:///usr/share/patina/monitoring/troubles.md#a-subscriber-is-slow

      - alert: PatinaRowsNotTaken
        expr: patina_trouble{kind="unapplied"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The tables of {{ $labels.instance }} do not take rows that others have written"
          description: "Give it the schema of the others and run `patina reload`. `patina status` says more."
          runbook_url: file:///usr/share/patina/monitoring/troubles.md#no-table-takes-a-row

      - alert: PatinaRowsDiffer
        expr: patina_trouble{kind="differing_rows"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Rows at {{ $labels.instance }} differ, or differed, from those of other hosts"
          description: "Run `patina cluster audit` there. A host may have been away too long, or a program writes the file. `patina status` says more."
          runbook_url: file:///usr/share/patina/monitoring/troubles.md#rows-differ

      - alert: PatinaOtherTrouble
        expr: patina_trouble{kind="other"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a trouble of no common kind"
          description: "Its sentence says what to do. `patina status` says more."
          runbook_url: file:///usr/share/patina/monitoring/troubles.md#other-troubles

      # A job of any name is ours when one of its targets has told so. Not `up == 0`: another program may answer at the port.
      - alert: PatinaAgentSilent
        # An outage of all agents removes that sign after a day, so the job also counts while this alert has fired for it.
        expr: >-
          (up unless on (job, instance) patina_build_info) and on (job)
          (last_over_time(patina_build_info[1d]) or last_over_time(ALERTS{alertname="PatinaAgentSilent", alertstate="firing"}[1d]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The agent at {{ $labels.instance }} does not answer Prometheus"
          description: "Run `patina status` there: the agent is down, or another program has its port for metrics."
          runbook_url: file:///usr/share/patina/monitoring/troubles.md#an-agent-is-silent
