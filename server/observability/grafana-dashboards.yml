# The folder in which Grafana finds the dashboard, in the compose profile `observability`.

apiVersion: 1
providers:
  - name: Coatcheck
    type: file
    options:
      path: /etc/coatcheck
