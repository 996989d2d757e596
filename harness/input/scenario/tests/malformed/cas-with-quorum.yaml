target: quorum
workload:
  kind: register
  mix: {read: 50, write: 30, cas: 20}
