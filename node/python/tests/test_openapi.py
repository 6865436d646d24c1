"""The description of the HTTP API as a client uses it: its bounds, and a client that is generated from it."""

import http.client
import json
import socket
import subprocess
import sys
import unittest
from contextlib import closing, suppress
from urllib.parse import urlencode

from support import PATIENCE, NodeCase, needs

needs("openapi_python_client")

# Values that the node accepts for fields whose type does not say enough.
SAMPLES = {
    "task_type": "echo",
    "required_permissions": "read_files",
    "allowed_paths": "/a",
    "only_devices": "one",
    "exclude_devices": "one",
    "without": "one",
    "when": "@yearly",
}
REST_OF_BODY = {"/v1/schedules": {"task": {"task_type": "echo"}}, "/v1/flows": {"tasks": {"a": {"task_type": "echo"}}}}
# A number without a bound must take these.
FAR = {"minimum": -(10**15), "maximum": 10**15}
SIZES = {"minLength": -1, "maxLength": 1, "minItems": -1, "maxItems": 1, "maxProperties": 1}

CLIENT = """
import io, sys
from rc_node_client import AuthenticatedClient, models
from rc_node_client.api.blobs import get_v1_blobs_hash, post_v1_blobs
from rc_node_client.api.tasks import get_v1_tasks, get_v1_tasks_id, get_v1_tasks_id_result, post_v1_tasks
from rc_node_client.api.plan import post_v1_plan
from rc_node_client.api.wait import post_v1_wait
from rc_node_client.types import File

client = AuthenticatedClient(sys.argv[1], token=sys.argv[2], timeout=120, httpx_args={"trust_env": False})
blob = post_v1_blobs.sync(client=client, body=File(io.BytesIO(b"b\\xff\\na\\n"))).blob
task = models.TaskRequest("command", payload={"command": "sort > sorted; echo done", "stdin_blob": blob, "out": ["*"]})
accepted = post_v1_tasks.sync(client=client, body=task)
end = get_v1_tasks_id_result.sync(accepted.task_id, client=client, wait=60)
file = get_v1_blobs_hash.sync(end.result["files"][0]["blob"], client=client)
print(end.status, end.stdout.strip(), file.payload.read())
detail = get_v1_tasks_id.sync(end.task_id, client=client)
print(detail.attempts[0].device, len(get_v1_tasks.sync(client=client, limit=1)))
print(post_v1_wait.sync_detailed(client=client, body=models.WaitRequest([end.task_id])).content.count(b"\\n"))
print(post_v1_tasks.sync(client=client, body=models.TaskRequest("echo", payload=5), wait=60).result)
unfit = models.TaskRequest("echo", requirements=models.RequirementsRequest(min_cpu_cores=4096))
print(post_v1_plan.sync_detailed(client=client, body=unfit).status_code.value)
print(post_v1_tasks.sync(client=client, body=unfit, wait=0).status, get_v1_tasks.sync(client=client, limit=0).code)
"""


class Described(NodeCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.api = cls.client.get("/openapi.json")

    def test_a_generated_client_runs_a_task(self):
        self.assertRegex(self.api["openapi"], r"^3\.1\.")
        (self.directory / "api.json").write_text(json.dumps(self.api))
        (self.directory / "settings.json").write_text('{"post_hooks": []}')
        token = (self.node.data / "http-token").read_text().strip()

        def python(*words):
            done = subprocess.run([sys.executable, *words], cwd=self.directory, capture_output=True, text=True)
            self.assertEqual(done.returncode, 0, done.stdout[-4000:] + done.stderr[-4000:])
            return done.stdout

        generate = ("generate", "--path", "api.json", "--config", "settings.json", "--meta", "none")
        python("-m", "openapi_python_client", *generate, "--fail-on-warning")
        said = python("-B", "-c", CLIENT, self.node.url, token)
        self.assertEqual(said, "completed done b'a\\nb\\xff\\n'\none 1\n1\n5\n200\npending invalid_request\n")

    def forms(self, schema):
        """The forms that a value may have, each with the bounds that stand around it."""
        schema = dict(schema)
        if "$ref" in schema:
            return self.forms({**self.api["components"]["schemas"][schema.pop("$ref").rpartition("/")[2]], **schema})
        if "anyOf" in schema:
            return [form for one in schema.pop("anyOf") for form in self.forms({**one, **schema})]
        kinds = schema.get("type", [])
        return [{**schema, "type": kind} for kind in ([kinds] if isinstance(kinds, str) else kinds) if kind != "null"]

    def sample(self, schema, name):
        """A small value that the schema allows."""
        schema = next(iter(self.forms(schema)), {})
        if schema.get("type") == "object":
            return {field: self.sample(schema["properties"][field], field) for field in schema.get("required", [])}
        if schema.get("type") == "array":
            return [self.sample(schema["items"], name)] * schema.get("minItems", 0)
        return SAMPLES.get(name, "x") if schema.get("type") == "string" else schema.get("minimum", 1)

    def probes(self, schema, name, seen):
        """Yields values at and beyond each bound in a schema: the field, the bound, the value, whether it is valid."""
        for form in self.forms(schema):
            if form["type"] in ("integer", "number"):
                yield from ((name, *probe) for probe in numbers(form))
            for bound in SIZES.keys() & form.keys():
                for size, is_valid in ((form[bound], True), (form[bound] + SIZES[bound], False)):
                    if form["type"] == "string":
                        value = SAMPLES.get(name, "x").ljust(size, "x")[:size]
                    elif form["type"] == "array":
                        value = [self.sample(form["items"], name)] * size
                    else:
                        value = {f"key{number}": "x" for number in range(size)}
                    yield name, f"{bound} {size}", value, is_valid
            if "items" in form:
                yield from ((*at, [value], ok) for *at, value, ok in self.probes(form["items"], name, seen))
            # Many routes take tasks; one of them is enough.
            if "properties" in form and (fields := json.dumps(form["properties"])) not in seen:
                seen.add(fields)
                for field, inner in form["properties"].items():
                    for *at, value, is_valid in self.probes(inner, field, seen):
                        yield *at, {**self.sample(form, name), field: value}, is_valid

    def refusal(self, method, path, query, body):
        """The node's words if it calls the request invalid."""
        with closing(http.client.HTTPConnection("localhost")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(3 * PATIENCE)
            connection.sock.connect(str(self.node.data / "node.sock"))
            data = None if body is None else json.dumps(body)
            # The node may refuse a query before the body is sent.
            with suppress(BrokenPipeError, ConnectionResetError):
                connection.request(method.upper(), f"{path}?{urlencode(query)}", data)
            with connection.getresponse() as answer:
                return json.load(answer)["detail"] if answer.status in (400, 413) else ""

    def test_the_node_accepts_each_bound_and_nothing_beyond(self):
        task, batch = self.client.submit("echo"), self.client.submit_batch([{"task_type": "echo"}]).batch_id
        blob = self.client.put_blob(b"x")
        SAMPLES.update(ids=task, blob=blob, blobs=blob)
        seen, wrong, count = set(), [], 0
        # Only batches take all fields of a task. A new name for the device comes last.
        for path in sorted(self.api["paths"], key=lambda path: (path == "/v1/name") - (path == "/v1/batches")):
            filled = path.replace("{id}", batch if "batches" in path else task)
            filled = filled.replace("{device}", "one").replace("{order}", "pause")
            for method, operation in self.api["paths"][path].items():
                schema = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema")
                base, rest = schema and self.sample(schema, "body"), REST_OF_BODY.get(path)
                requests = [(*at, {}, body, ok) for *at, body, ok in self.probes(schema or {}, "body", seen)]
                for field in (field for field in operation["parameters"] if field["in"] == "query"):
                    for *at, value, is_valid in self.probes(field["schema"], field["name"], seen):
                        requests.append((*at, {field["name"]: value}, base, is_valid))
                if not requests:
                    continue
                # Where even the sample is refused, only a refusal that names the field counts.
                is_usable = not self.refusal(method, filled, {}, {**base, **rest} if base and rest else base)
                for name, bound, query, body, is_valid in requests:
                    # Some fields of a service need a port.
                    body = {"port": 80, **body} if body and path == "/v1/services" else body
                    # A range of replicas begins at 1.
                    body = {**body, "replicas": 1} if name == "replicas_max" and body[name] > 0 else body
                    said = self.refusal(method, filled, query, {**body, **rest} if body and rest else body)
                    # The number of devices to simulate also depends on the cluster.
                    is_refused = said and "to simulate" not in said if is_usable else f"{name}`" in said
                    count += is_usable
                    if is_refused if is_valid else not said:
                        wrong.append(f"{method} {path}, {name}, {bound}: {said or 'accepted'}")
                self.client.request("POST", "/v1/policy/resume")
        if wrong:
            self.fail("give each field its limit with `schemars(range(…))` or `length(…)`:\n" + "\n".join(wrong))
        self.assertGreater(count, 250)


def numbers(schema):
    """Yields numbers at and beyond the bounds: the bound, the number, whether it is valid."""
    step = 1 if schema["type"] == "integer" else 0.001
    if "exclusiveMinimum" in schema:
        schema = {**schema, "minimum": schema["exclusiveMinimum"] + step}
    for bound, outward in (("minimum", -step), ("maximum", step)):
        yield bound, schema.get(bound, FAR[bound]), True
        if bound in schema:
            yield f"beyond {bound}", schema[bound] + outward, False
    if gap := schema.get("not"):
        yield from (("gap", number, False) for number in (gap["minimum"], gap["maximum"]))
        yield from (("beside gap", number, True) for number in (gap["minimum"] - 1, gap["maximum"] + 1))


if __name__ == "__main__":
    unittest.main()
