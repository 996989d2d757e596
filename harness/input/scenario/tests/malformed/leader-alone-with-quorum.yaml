target: quorum
faults:
  - at: 3s
    duration: 2s
    partition: leader-alone
