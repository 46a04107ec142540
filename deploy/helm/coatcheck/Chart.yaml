apiVersion: v2
name: coatcheck
description: The Coatcheck session authority and its optional edge
type: application
version: 0.7.0
appVersion: 0.7.0
# The preStop hooks use the sleep action, which is on by default from Kubernetes 1.30.
kubeVersion: ">=1.30.0-0"
