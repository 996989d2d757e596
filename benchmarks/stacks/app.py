"""Orders in a Redis set. Adding is idempotent, and all calls have timeouts. An error becomes a 500."""

import os

import redis
from flask import Flask, Response, jsonify, request

app = Flask(__name__)
store = redis.Redis(os.environ["DB"], socket_timeout=1, socket_connect_timeout=1)


def add() -> Response:
    store.sadd("orders", request.get_json(force=True)["id"])
    return jsonify({})


def orders() -> Response:
    return jsonify(sorted(map(int, store.smembers("orders"))))


app.add_url_rule("/orders", view_func=add, methods=["POST"])
app.add_url_rule("/orders", view_func=orders, methods=["GET"])
