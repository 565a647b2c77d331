# Adds an S3 server to compose.yaml, for item media and recordings. Set S3_SECRET to a random value first.
x-credentials: &credentials
  # An address instead of a name, because browsers upload to it too.
  AWS_ENDPOINT: http://172.28.0.20:7070
  AWS_REGION: us-east-1
  AWS_ACCESS_KEY_ID: rushroom
  AWS_SECRET_ACCESS_KEY: ${S3_SECRET:?set S3_SECRET to a random value}

x-node: &node
  environment:
    <<: *credentials
    RUSHROOM_ITEMS_STORE: s3://rushroom/items
    RUSHROOM_MEDIA_RECORD: "true"
    RUSHROOM_MEDIA_RECORD_TO: s3://rushroom/recordings
  depends_on:
    s3: {condition: service_started}

services:
  node1: *node
  node2: *node
  node3: *node
  admin:
    environment: *credentials
  s3:
    image: versity/versitygw:v1.8.0
    command: [--port, ":7070", --cors-allow-origin, "*", posix, /data]
    environment:
      ROOT_ACCESS_KEY: rushroom
      ROOT_SECRET_KEY: ${S3_SECRET:?set S3_SECRET to a random value}
    restart: unless-stopped
    networks: {default: {ipv4_address: 172.28.0.20}}
    # Each directory in /data is a bucket.
    volumes: ["s3:/data/rushroom"]

volumes: {s3: {}}
