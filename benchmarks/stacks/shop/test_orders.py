import time
import unittest
from urllib.request import urlopen


class Orders(unittest.TestCase):
    def test_an_order_is_invoiced(self):
        order = urlopen("http://proxy/orders", b"", timeout=5).read().decode()
        for _ in range(25):
            if urlopen(f"http://proxy/orders/{order}", timeout=5).read() == b"invoiced":
                return
            time.sleep(0.2)
        self.fail(f"order {order} is still pending")
