target: quorum
faults:
  - at: 3s
    lasts: 2s
    partition: primary-alone
