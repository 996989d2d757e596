"""The correct behaviour of a textbook system that has only one node."""

from objects import Objects


class Textbook(Objects):
    insert = spread = Objects.append
    store = submit = Objects.write
    pay = Objects.propose

    def list(self, key, _):
        return self.lists.get(key, [])

    updates = suspects = list

    def fetch(self, key, _):
        return self.values.get(key)

    def output(self, key, _):
        job, places = self.values[key], {}
        for number, document in enumerate(job["documents"]):
            for word in document.split():
                places.setdefault(word, []).append(number)
        if job["program"] == "word-count":
            return [[word, len(numbers)] for word, numbers in places.items()]
        return [[word, *sorted(set(numbers))] for word, numbers in places.items()]

    def publish(self, _, event):
        self.append("all", event["id"])

    def deliveries(self, *_):
        return {"subscription": {}, "events": self.lists["all"]}

    def ledger(self, *_):
        return [[int(coin), payee] for coin, payee in self.values.items()]

    def purchase(self, key, _):
        return self.propose(key, "paid")

    def settlements(self, *_):
        return {"paid": [int(contract) for contract in self.values], "refunded": []}

    message = remit = Objects.generate

    def events(self, *_):
        return {"events": [{"cause": None, "timestamp": [tick]} for tick in range(self.serial)]}

    def snapshot(self, *_):
        return {"balances": [100], "in-transit": []}

    def download(self, *_):
        return [0, 1, 2]

    def lookup(self, *_):
        return "n1"

    def claim(self, *_):
        return {"id": 0, "first": 1, "last": 0}

    def time(self, *_):
        return {"time-us": int(self.now * 1e6), "error-us": 100_000}
