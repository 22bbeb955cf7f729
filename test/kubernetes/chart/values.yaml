edition: 1
image: ""
memory: 256Mi
nodeName: ""
webhook:
  url: ""
  ca: ""
