import unittest
from urllib.request import urlopen


class Greeting(unittest.TestCase):
    def test_the_proxy_passes_the_path_on(self):
        self.assertEqual(urlopen("http://proxy/Ada", timeout=5).read(), b"Hello, Ada")
