"""Three LiteLLM proxies share the rate limits of a key, its team and its user. The model is LiteLLM's own mock."""

import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import uuid
from contextlib import ExitStack
from pathlib import Path
from urllib.error import HTTPError, URLError
from urllib.request import Request, urlopen

import checks

LIMIT = 5
AUTH = f"""
from litellm.proxy._types import UserAPIKeyAuth

async def authorize(request, api_key):
    return UserAPIKeyAuth(api_key=api_key, rpm_limit={LIMIT}, team_id=api_key, team_rpm_limit=100,
                          user_id=api_key, user_rpm_limit=100)
"""
CONFIG = {
    "model_list": [{"model_name": "mock", "litellm_params": {"model": "openai/mock", "mock_response": "hello"}}],
    "general_settings": {"custom_auth": "limits.authorize"},
    "litellm_settings": {"cache": True, "cache_params": {"type": "redis", "supported_call_types": []}},
}
ports = []


def start(stack, folder):
    with socket.create_server(("127.0.0.1", 0)) as free:
        ports.append(free.getsockname()[1])
    program = [sys.executable, "-c", "from litellm import run_server; run_server()"]
    args = [*program, "--config", folder / "config.yaml", "--host", "127.0.0.1", "--port", str(ports[-1])]
    env = os.environ | {"LITELLM_LOCAL_MODEL_COST_MAP": "True", "LITELLM_MASTER_KEY": f"sk-{uuid.uuid4().hex}"}
    process = stack.enter_context(subprocess.Popen(args, env=env, stdout=subprocess.DEVNULL))
    stack.callback(process.terminate)
    return process


def wait_until_ready(process, port):
    while process.poll() is None:
        try:
            return urlopen(f"http://127.0.0.1:{port}/health/liveliness").close()
        except URLError:
            time.sleep(0.2)
    raise RuntimeError("LiteLLM has exited")


def ask(port, key):
    body = json.dumps({"model": "mock", "messages": [{"role": "user", "content": "hi"}]}).encode()
    headers = {"Authorization": f"Bearer {key}", "Content-Type": "application/json"}
    try:
        with urlopen(Request(f"http://127.0.0.1:{port}/v1/chat/completions", body, headers)) as response:
            return response.status
    except HTTPError as error:
        return error.code


def the_instances_share_a_limit():
    key = f"sk-{uuid.uuid4().hex}"
    statuses = [ask(port, key) for _ in range(10) for port in ports]
    assert (statuses.count(200), statuses.count(429)) == (LIMIT, 30 - LIMIT), statuses


def the_limit_holds_after_the_disturbances():
    for disturb in checks.DISTURBANCES:
        disturb()
    the_instances_share_a_limit()


with ExitStack() as stack:
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    (folder / "limits.py").write_text(AUTH)
    (folder / "config.yaml").write_text(json.dumps(CONFIG))
    for process, port in zip([start(stack, folder) for _ in range(3)], ports):
        wait_until_ready(process, port)
    checks.run([the_instances_share_a_limit, the_limit_holds_after_the_disturbances])
