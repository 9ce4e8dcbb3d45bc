"""Services for applications, as this node serves them to the clients of its local socket.

Each service is one file with its ordered messages and its requests: open `interface.py` first. A
new one is such a file, its requests in `protocol.py`, and a row in `services.py`.
"""
