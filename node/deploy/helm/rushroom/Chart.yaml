apiVersion: v2
name: rushroom
description: A live-streaming auction service
type: application
version: 0.7.0
appVersion: 0.7.0
# Sidecar containers. With `sandbox: true`, the templates require 1.33.
kubeVersion: ">=1.29.0-0"
