import time
import unittest
from urllib.request import urlopen


class Users(unittest.TestCase):
    def test_a_new_user_is_welcomed(self):
        user = urlopen("http://api:8000/users", b"", timeout=5).read().decode()
        for _ in range(25):
            if urlopen(f"http://api:8000/users/{user}", timeout=5).read() == b"welcomed":
                return
            time.sleep(0.2)
        self.fail(f"user {user} was not welcomed")
