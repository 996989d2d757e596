workload: register
time: 10s
