# Adds continuous backup to compose.yaml. By default it goes to a volume on the same machine, which shows how a restore
# works but does not survive the loss of that machine.
#
#   docker compose -f compose.yaml -f backup.yaml up --wait
#   docker compose -f compose.yaml -f backup.yaml run --rm admin backup list file:///var/backups/rushroom
#
# To encrypt it, set BACKUP_RECIPIENTS to public keys from `age-keygen`. With s3.yaml, BACKUP_URL may be
# s3://rushroom/backup.
x-node: &node
  environment:
    RUSHROOM_BACKUP_URL: ${BACKUP_URL:-file:///var/backups/rushroom}
    RUSHROOM_BACKUP_RECIPIENTS: ${BACKUP_RECIPIENTS:-}
  volumes: ["backup:/var/backups/rushroom"]

services:
  node1: *node
  node2: *node
  node3: *node
  admin:
    volumes: ["backup:/var/backups/rushroom"]

volumes: {backup: {}}
