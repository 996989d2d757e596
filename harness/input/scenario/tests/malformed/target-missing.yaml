workload: register
duration: 10s
