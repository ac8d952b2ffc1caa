"""Both ends of a Standard Webhook.

    webhooks.py ID MINUTES [SECRET]   sends a message that was signed so long ago
    gunicorn webhooks:receive         appends the id and the body of each authentic message to the file `received`

The receiver uses the library's own check, or the manual's if that has been saved as `recipe.py`.
"""

# mypy: disable-error-code="import"
import runpy
import sys
import urllib.request
from collections.abc import Callable
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

from standardwebhooks import Webhook, WebhookVerificationError

SECRET = "whsec_dGhlIHNlY3JldCBvZiB0aGlzIHRlc3Q="


def send(message_id: str, minutes: str, secret: str = SECRET) -> None:
    body = f'{{"id": "{message_id}",  "unit": "°C"}}'
    signed_at = datetime.now(timezone.utc) - timedelta(minutes=int(minutes))
    headers = {
        "Content-Type": "application/json",
        "webhook-id": message_id,
        "webhook-timestamp": str(int(signed_at.timestamp())),
        "webhook-signature": Webhook(secret).sign(message_id, signed_at, body),
    }
    urllib.request.urlopen(urllib.request.Request("http://127.0.0.1:8080/events", body.encode(), headers)).close()


def receive(request: dict[str, Any], respond: Callable[[str, list[tuple[str, str]]], object]) -> list[bytes]:
    body = request["wsgi.input"].read()
    headers = {name[5:].lower().replace("_", "-"): text for name, text in request.items() if name.startswith("HTTP_")}
    try:
        if not Path("recipe.py").exists():
            Webhook(SECRET).verify(body, headers)
        elif not runpy.run_path("recipe.py")["is_authentic"](Webhook(SECRET), body, headers):
            raise WebhookVerificationError(f"{headers['webhook-id']} is not authentic")
    except WebhookVerificationError as error:
        respond("401 Unauthorized", [])
        return [str(error).encode()]
    with open("received", "ab") as received:
        received.write(f"{request['PATH_INFO']} {headers['webhook-id']} ".encode() + body + b"\n")
    respond("204 No Content", [])
    return []


if __name__ == "__main__":
    send(*sys.argv[1:])
