# A swarm as an indexed job: 64 shards of one million seeds. Each pod runs one shard on its cores and writes its report to the volume.
#
#   kubectl create configmap patina-scenario --from-file=scenario.toml=scenarios/smoke/swarm-five.toml
#   kubectl apply -f packaging/kubernetes/swarm.yaml
#   kubectl wait --for=condition=complete --timeout=24h job/patina-swarm
#
# Then, where the volume is mounted:  patina sim merge /reports/shard-*/swarm.json
apiVersion: batch/v1
kind: Job
metadata:
  name: patina-swarm
spec:
  completionMode: Indexed
  completions: 64
  parallelism: 16
  # A shard with a failing seed exits with 1, and its report names the seed. A retry would fail the same way.
  backoffLimitPerIndex: 0
  maxFailedIndexes: 64
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: shard
          # Use an image with patina and a shell, which computes the shard number. The image of `make packages` has no shell.
          image: patina:latest
          command: ["/bin/sh", "-c"]
          args:
            - >-
              exec patina sim swarm /scenario/scenario.toml --seeds 1000000 --shard "$((JOB_COMPLETION_INDEX + 1))/64"
              --keep-going --out "/reports/shard-$((JOB_COMPLETION_INDEX + 1))"
          resources:
            requests: { cpu: "4", memory: 2Gi }
            limits: { memory: 4Gi }
          volumeMounts:
            - { name: scenario, mountPath: /scenario, readOnly: true }
            - { name: reports, mountPath: /reports }
      volumes:
        - name: scenario
          configMap: { name: patina-scenario }
        - name: reports
          persistentVolumeClaim: { claimName: patina-reports }
