"""The correct behaviour of every object that a workload can use. Each method takes a key and a value."""


class Declined(Exception):
    """The condition of an operation does not hold."""


class Objects:
    def __init__(self, workload):
        self.workload = workload
        self.now = 0
        self.values, self.lists, self.expiries, self.changes = {}, {}, {}, []
        self.serial = 0
        # The times at which the elements of a list become visible, and the time that each takes.
        self.visible_at, self.work = [], 0

    def read(self, key, accounts):
        if self.workload == "bank":
            return {account: self.values.get(account, 0) for account in accounts}
        if self.workload == "lease":
            return 1 if self.expiries.get(key, 0) > self.now else None
        if self.workload == "append-log":
            return self.lists.get(key, [])
        if self.workload in ("counter", "pn-counter"):
            return self.values.get(key, 0)
        if self.workload == "register":
            return self.values.get(key)
        return self.lists.get(key, [])[: sum(at <= self.now for at in self.visible_at)]

    def write(self, key, value):
        self.values[key] = value
        self.changes.append((key, value))

    def cas(self, key, pair):
        if self.values.get(key) != pair[0]:
            raise Declined
        self.values[key] = pair[1]

    def add(self, key, value):
        if self.workload == "pn-counter":
            self.increment(key, value)
        elif not self.contains(key, value):
            self.append(key, value)

    def append(self, key, value):
        self.lists.setdefault(key, []).append(value)
        self.visible_at.append(max([self.now, *self.visible_at[-1:]]) + self.work)

    enqueue = append

    def remove(self, key, value):
        self.lists[key] = [other for other in self.lists.get(key, []) if other != value]

    def contains(self, key, value):
        return value in self.lists.get(key, [])

    def increment(self, key, amount):
        self.values[key] = self.values.get(key, 0) + amount

    def dequeue(self, key, _):
        return self.lists[key].pop(0) if self.lists.get(key) else None

    def transfer(self, _, transfer):
        self.increment(transfer["from"], -transfer["amount"])
        self.increment(transfer["to"], transfer["amount"])

    def generate(self, *_):
        self.serial += 1
        return self.serial

    def propose(self, key, value):
        return self.values.setdefault(key, value)

    def echo(self, _, value):
        return value

    def txn(self, _, steps):
        results = []
        for name, key, value in steps:
            if name == "r":
                value = list(self.lists[key]) if key in self.lists else self.values.get(key)
            else:
                (self.write if name == "w" else self.append)(key, value)
            results.append([name, key, value])
        return results

    def assign(self, *_):
        return {}

    def send(self, _, steps):
        [[name, key, message]] = steps
        self.append(key, message)
        return [[name, key, [len(self.lists[key]) - 1, message]]]

    def poll(self, _, steps):
        [[name, offsets]] = steps
        return [[name, {key: list(enumerate(self.lists.get(int(key), [])))[at:] for key, at in offsets.items()}]]

    def grant(self, key, request):
        self.expiries[key] = self.now + request["lease-ms"] / 1000

    def acquire(self, key, request):
        if self.expiries.get(key, 0) > self.now:
            raise Declined
        self.grant(key, request)
        self.values[key] = request["token"] if self.workload == "plain-lock" else self.generate()
        return None if self.workload == "plain-lock" else self.values[key]

    def renew(self, key, request):
        if self.expiries.get(key, 0) <= self.now or self.values.get(key) != request.get("token"):
            raise Declined
        self.grant(key, request)

    def release(self, key, token):
        self.renew(key, {"token": token, "lease-ms": 0})
