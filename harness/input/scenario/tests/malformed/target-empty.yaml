target:
workload: register
