# LiveKit's defaults, plus the two options that its config-sample.yaml recommends for performance.
port: 7880
bind_addresses: [127.0.0.1]
logging:
  level: error
rtc:
  # LiveKit opens one of these ports per core.
  udp_port: 7882-7945
  batch_io:
    batch_size: 128
    max_flush_interval: 2ms
  tcp_port: 0
  # With this and `--node-ip`, LiveKit contacts no STUN server.
  use_external_ip: false
