"""Requests that write a table over HTTP."""

import http.client
import json
from contextlib import closing
from urllib.parse import quote, urlencode


def post(node, name, body, sent=None, status=200, **parameters):
    """Returns the response, or the message of an error."""
    with closing(http.client.HTTPConnection(node.endpoint, timeout=60)) as connection:
        connection.request("POST", f"/api/tables/{quote(name)}?{urlencode(parameters, doseq=True)}", body, sent or {})
        response = connection.getresponse()
        answer = json.load(response)
    assert response.status == status, answer
    return answer if status == 200 else answer["error"]["message"]
