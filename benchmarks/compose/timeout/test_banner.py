import time
import unittest
import uuid
from urllib.request import urlopen


class Banner(unittest.TestCase):
    def test_the_shop_shows_a_new_banner(self):
        banner = f"sale {uuid.uuid4()}".encode()
        urlopen("http://localhost:8001/banner", banner, timeout=5).read()
        for _ in range(25):
            if urlopen("http://localhost:8000/", timeout=5).read() == banner:
                return
            time.sleep(0.2)
        self.fail("the shop still shows the old banner")
