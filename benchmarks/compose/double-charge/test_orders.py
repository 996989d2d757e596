import time
import unittest
from urllib.request import urlopen


class Orders(unittest.TestCase):
    def test_an_order_is_charged_once(self):
        order = urlopen("http://api:8000/orders", b"", timeout=5).read().decode()
        for _ in range(25):
            time.sleep(0.2)
            if charges := int(urlopen(f"http://api:8000/orders/{order}", timeout=5).read()):
                break
        self.assertEqual(charges, 1)
