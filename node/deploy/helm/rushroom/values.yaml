image:
  # Required: the registry path to which you pushed the image of node/deploy/Dockerfile.
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Required: the public base URL, such as https://auction.example.com.
url: ""

# A Secret with ca.crt, ca.key and cluster.secret. Only each pod's certificate sidecar mounts ca.key.
existingSecret: rushroom
# Further keys of that Secret, each named after the sensitive setting that it holds, such as redis.url.
secretSettings: []
# Settings for all nodes, by their dotted names (docs/reference/config.md).
settings:
  # Fixed at the first installation.
  cluster.shards: 16
  admin.http: true
  telemetry.format: json
  # Edges have no disk, so item images need a bucket.
  # items.store: s3://BUCKET/items
  # Without the ingress controller's addresses, all clients share one rate limit.
  # http.proxies: 10.0.0.0/8
# Sources of further variables, such as a secretRef with AWS_* credentials.
envFrom: []
clusterDomain: cluster.local

# Continuous backup (docs/operations/backup-restore.md). Shard and edge pods get these values, and SFU pods do if
# settings has backup.recordings.
backup:
  # s3://BUCKET/PREFIX. Empty: no backup.
  url: ""
  # Public keys from `age-keygen`, to which the backup is encrypted. Keep the private keys out of the cluster.
  recipients: []
  # Outside AWS: the provider's S3 endpoint. It needs keySecret.
  endpoint: ""
  region: ""
  # A Secret with access_key_id and secret_access_key, which only the backup uses. Pods reload it without a restart.
  keySecret: ""
  # Instead of the last three: a Secret with AWS_* variables. It overrides envFrom, so it must give access to
  # items.store and media.record_to too.
  existingSecret: ""

serviceAccount:
  annotations: {}

# Shard and edge pods process item videos and HEIC photos in a bubblewrap sandbox. Without it, those uploads fail. It
# needs Kubernetes 1.33, Linux 6.3, containerd 2.0 or CRI-O 1.25, and a namespace with the privileged Pod Security level.
# See docs/operations/containers.md, also for machines that run Ubuntu 24.04.
sandbox: true

shard:
  # Before lowering this, run `rushroom admin node decommission ID --wait`.
  replicas: 3
  # Pod N is node N + 1, unless it is listed here. The id of a decommissioned node cannot be used again, so to bring its
  # pod back, delete the pod's volume and give it an unused id from 1000 to 999999, as in {3: 1004}. Never change the
  # entry of a pod that is in the cluster.
  nodeIds: {}
  # The number of pods that bootstrap the cluster. Never change it. Further pods join.
  initialMembers: 3
  # Each pod is its own failure domain, and no two share a value of this node label. To survive the loss of a zone, use
  # topology.kubernetes.io/zone, with one replica for each zone.
  topologyKey: kubernetes.io/hostname
  storage:
    # To raise this later, follow "Grow a disk" in docs/operations/containers.md.
    size: 50Gi
    # Every bid waits for an fsync, so choose an SSD class.
    className: ""
  resources:
    requests: {cpu: "1", memory: 2Gi}
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}

edge:
  replicas: 2
  autoscaling: {enabled: false, minReplicas: 2, maxReplicas: 20, targetCPUUtilization: 60}
  resources:
    requests: {cpu: "1", memory: 1Gi}
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}

# SFU pods use the host's network, one pod for each machine, because browsers send UDP straight to them. Open 5000/udp,
# 5000/tcp and 5100-5163/udp to everyone, 8081/tcp within the cluster, and 5001/udp between the SFU machines.
sfu:
  replicas: 2
  autoscaling: {enabled: false, minReplicas: 2, maxReplicas: 20, targetCPUUtilization: 60}
  # Behind NAT: a shell command that prints the machine's public IP address or hostname. It may print several, separated
  # by commas or white space. The image has curl. Browsers try every address, but SFUs relay video to the first one.
  # Print "$POD_IP" first to keep relays inside the cluster. Otherwise, open 5001/udp between the public addresses too.
  announceCommand: ""
  resources:
    requests: {cpu: "1", memory: 1Gi}
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}

# Accepts RTMP and SRT encoders (docs/operations/video.md). It needs the sandbox, and must reach the SFUs by UDP.
gateway:
  enabled: false
  # Required if enabled: the public name of its Service. It gives the defaults of media.rtmp_url and media.srt_url.
  host: ""
  replicas: 2
  # A kubernetes.io/tls Secret for that name. With it, RTMPS on 1936/tcp replaces RTMP on 1935/tcp.
  tlsSecret: ""
  # SRT on 8890/udp. The load balancer must support TCP and UDP in one Service.
  srt: true
  # Variables of `rushroom gateway`. A stream with B-frames takes two transcoders, one for each layer. Request more CPU
  # than the transcoders get.
  env:
    GATEWAY_TRANSCODE_CORES: 2
  # Sources of further variables, such as a secretRef with the SRT passphrase.
  envFrom: []
  service:
    type: LoadBalancer
    annotations: {}
  resources:
    requests: {cpu: "3", memory: 1Gi}
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}

service:
  type: ClusterIP
  annotations: {}

# The controller must allow WebSockets and request bodies of 1 MB.
ingress:
  enabled: false
  className: ""
  annotations: {}
  tlsSecret: ""
