"""Credentials, errors, retries, proxies and the guards of nodes, for s3:// and https:// input. All peers are on loopback."""
import contextlib
import json
import os
import select
import socket
import ssl
import subprocess
import time
import unittest.mock
import urllib.parse

import harness
import nodes
import s3server
import serving
from limits import WAIT_SECONDS

ROWS = "n\n" + "".join(f"{n}\n" for n in range(1000))
SUM = "499500"


class WithBucket(harness.WithDirectory):
    @classmethod
    def setUpClass(cls):
        cls.bucket = s3server.bucket()
        cls.bucket.put("a.csv", ROWS)
        cls.proxy = cls.enterClassContext(s3server.FaultProxy(cls.bucket.server.endpoint))
        super().setUpClass()

    def setUp(self):
        self.proxy.rule = lambda _: None
        self.proxy.requests.clear()

    @classmethod
    def environment(cls, **variables):
        """Returns an environment without the credentials and proxies of the user who runs the tests."""
        return {"PATH": os.environ["PATH"], "HOME": str(cls.directory)} | cls.proxy.environment() | variables

    def query(self, *options, url=None, **variables):
        text = f"SELECT sum(n) FROM '{url or self.bucket.url('a.csv')}'"
        done = subprocess.run([harness.WEIR, "sql", text, *options], env=self.environment(**variables), capture_output=True,
                              text=True, timeout=WAIT_SECONDS)
        self.assertNotIn(s3server.SECRET, done.stderr)
        return done.stdout + done.stderr

    def fake(self, rule):
        server = self.enterContext(s3server.FaultProxy())
        server.rule = rule
        return server

    def follow(self, prefix, *options, **variables):
        """Starts a stream that lists a prefix repeatedly, and returns its state directory."""
        self.bucket.put(f"{prefix}/0.json", '{"n":1}\n')
        text = f"CREATE TABLE t (n BIGINT) WITH (path = '{self.bucket.url(prefix)}/', format = 'json', follow = true); SELECT n FROM t"
        process = subprocess.Popen([harness.WEIR, "run", self.write(f"{prefix}.sql", text), "--state", self.directory / prefix, *options],
                                   env=self.environment(**variables), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return self.directory / prefix


class S3Errors(WithBucket):
    def test_a_wrong_key_bucket_or_clock_is_named(self):
        self.assertRegex(self.query(AWS_ACCESS_KEY_ID="other"), "access key from AWS_ACCESS_KEY_ID .* is unknown")
        self.assertRegex(self.query(AWS_SECRET_ACCESS_KEY="other"), "secret key from .* is wrong")
        self.assertIn("access is denied", self.query("-D", "s3.anonymous=true"))
        self.assertIn("the bucket 'absent' does not exist", self.query(url="s3://absent/a.csv"))
        clock = nodes.build_library("wrong-clock", self.directory)
        self.assertRegex(self.query(LD_PRELOAD=clock, WEIR_WRONG_CLOCK="3600"), r"clock of this machine is 6\d min ahead")

    def test_a_wrong_region_is_corrected_unless_a_parameter_sets_it(self):
        moved = s3server.error(400, "AuthorizationHeaderMalformed", "<Region>us-east-1</Region>")
        self.proxy.rule = lambda request: None if "/us-east-1/" in request.headers["authorization"] else moved
        self.assertIn(SUM, self.query(AWS_REGION="eu-west-1"))
        self.assertRegex(self.query("-D", "s3.region=eu-west-1"), "error.*is in the region us-east-1, not eu-west-1")

    def test_a_read_survives_each_fault(self):
        faults = iter(["throttle", "cut", "reset", "freeze", "error", "stall"])
        self.proxy.rule = lambda request: next(faults, None) if "if-match" in request.headers else None
        output = self.query("-D", "s3.stall-timeout=200ms")
        self.assertIn(SUM, output)
        self.assertIn("stalled", output)
        self.assertEqual(list(faults), [])

    def test_an_object_that_is_replaced_during_a_read_fails_the_job(self):
        self.bucket.put("b.csv", ROWS)
        self.proxy.rule = lambda request: self.bucket.put("b.csv", ROWS.replace("1", "2")) if "if-match" in request.headers else None
        self.assertIn("changed while it was being read", self.query(url=self.bucket.url("b.csv")))

    def test_why_shows_the_retries_of_the_worker_of_a_stream(self):
        self.proxy.rule = lambda request: "throttle" if request.path.endswith("/1.json") else None
        state = self.follow("slow", "--processes", "2")
        serving.eventually(lambda: any(request.path.endswith("/0.json") for request in self.proxy.requests), "the stream reads")
        self.bucket.put("slow/1.json", '{"n":2}\n')

        def why():
            time.sleep(0.3)
            return subprocess.run([harness.WEIR, "why", state, "--server", self.proxy.endpoint[7:]], capture_output=True, text=True).stdout

        serving.eventually(lambda: "the server is throttling" in why(), "weir why names the cause")


class S3Credentials(WithBucket):
    """The proxy verifies temporary credentials itself, and signs each request again with the server's keys."""

    NO_KEYS = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}

    def setUp(self):
        super().setUp()
        self.issued, self.used, self.expired, self.lifetime = 0, [], set(), 3600
        self.proxy.rule = self.verify

    def issue(self, token="Token"):
        self.issued += 1
        return {"AccessKeyId": "temporary", "SecretAccessKey": f"secret-{self.issued}", token: str(self.issued),
                "Expiration": time.strftime("%FT%TZ", time.gmtime(time.time() + self.lifetime))}

    def role(self, _):
        fields = "".join(f"<{name}>{value}</{name}>" for name, value in self.issue("SessionToken").items())
        return 200, f"<Response><Result><Credentials>{fields}</Credentials></Result></Response>"

    @staticmethod
    def signed_headers(request):
        return {name: request.headers[name] for name in request.headers["authorization"].split("=")[2].split(",")[0].split(";")}

    def verify(self, request):
        signed, login = self.signed_headers(request), request.headers["authorization"]
        token = request.headers.pop("x-amz-security-token")
        self.used.append(token)
        if not login.endswith(s3server.signature(request.method, request.target, signed, f"secret-{token}")):
            return s3server.error(403, "SignatureDoesNotMatch")
        if token in self.expired:
            return s3server.error(400, "ExpiredToken")
        del signed["x-amz-security-token"]
        login = login[:-64].replace("temporary", s3server.KEY).replace(";x-amz-security-token", "")
        request.headers["authorization"] = login + s3server.signature(request.method, request.target, signed)

    def test_missing_and_expired_credentials_are_named(self):
        self.assertIn("no credentials were found", self.query(**self.NO_KEYS))
        self.assertIn("the profile 'absent' does not exist", self.query("-D", "s3.profile=absent"))
        self.expired = {"1"}
        self.assertIn("have expired", self.query(AWS_SECRET_ACCESS_KEY="secret-1", AWS_SESSION_TOKEN="1"))

    def test_a_profile_has_keys_a_role_or_a_command(self):
        sts, printed = self.fake(self.role), self.write("printed", json.dumps(self.issue("SessionToken")))
        keys = self.write("keys", "[default]\r\naws_access_key_id = temporary\r\naws_secret_access_key=secret-1\r\naws_session_token=1")
        config = self.write("config", f"[profile role]\nrole_arn = r\nsource_profile = default # a comment\n"
                                      f"[profile command]\ncredential_process = cat '{printed}'\n")
        for profile in ("", "role", "command"):
            self.assertIn(SUM, self.query(AWS_PROFILE=profile, AWS_CONFIG_FILE=config, AWS_SHARED_CREDENTIALS_FILE=keys,
                                          AWS_ENDPOINT_URL_STS=sts.endpoint, **self.NO_KEYS))
        (request,) = sts.requests
        self.assertIn(s3server.signature("POST", "/", self.signed_headers(request), "secret-1", service="sts"),
                      request.headers["authorization"])

    def test_an_expired_token_is_renewed_with_the_rotated_web_identity(self):
        self.expired, token = {"1"}, self.write("token", "first\n")
        sts = self.fake(lambda request: token.write_text("second+") and self.role(request))
        self.assertIn(SUM, self.query(AWS_WEB_IDENTITY_TOKEN_FILE=token, AWS_ROLE_ARN="r", AWS_ENDPOINT_URL_STS=sts.endpoint,
                                      **self.NO_KEYS))
        self.assertEqual([dict(urllib.parse.parse_qsl(r.body))[b"WebIdentityToken"] for r in sts.requests], [b"first", b"second+"])

    def test_a_stream_renews_the_credentials_of_its_container_early(self):
        self.lifetime, token = 302, self.write("token", "first")
        agent = self.fake(lambda _: token.write_text("second") and (200, json.dumps(self.issue())))
        self.follow("renewed", AWS_CONTAINER_CREDENTIALS_FULL_URI=agent.endpoint, AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=token,
                    **self.NO_KEYS)
        serving.eventually(lambda: "2" in self.used, "the second credentials are used")
        self.assertEqual([request.headers["authorization"] for request in agent.requests[:2]], ["first", "second"])

    def test_an_instance_uses_a_session_with_its_metadata_service(self):
        def serve(request):
            if request.method == "PUT":
                return "error" if request.number == 0 else (200, "session")
            if request.headers.get("x-aws-ec2-metadata-token") != "session":
                return 401, ""
            return 200, json.dumps(self.issue()) if request.path.endswith("/security-credentials/role") else "role\n"

        self.assertIn(SUM, self.query(AWS_EC2_METADATA_SERVICE_ENDPOINT=self.fake(serve).endpoint, AWS_EC2_METADATA_DISABLED="",
                                      **self.NO_KEYS))


class Tunnel(s3server.FaultHandler):
    def do_CONNECT(self):
        self.server.requests.append(self.path)
        is_known = self.headers["proxy-authorization"] == "Basic dTpw"
        self.close_connection = True
        self.send_response(200 if is_known else 407)
        self.end_headers()
        with socket.create_connection(("127.0.0.1", self.path.split(":")[1])) as upstream:
            peers = {upstream: self.connection, self.connection: upstream}
            while is_known and (data := (source := select.select(peers, [], [])[0][0]).recv(1 << 16)):
                peers[source].sendall(data)


def serve_range(request):
    if request.method != "GET":
        return 403, ""
    first, last = map(int, request.headers["range"].removeprefix("bytes=").split("-"))
    return 206, ROWS[first:last + 1], {"content-range": f"bytes {first}-{last}/{len(ROWS)}", "etag": 'W/"1"'}


class WebAccess(WithBucket):
    def test_a_server_without_ranges_sends_its_file_once_to_each_process(self):
        server = self.fake(lambda _: (200, ROWS))
        self.assertIn(SUM, self.query("--workers", "2", url=f"{server.endpoint}/a.csv"))
        self.assertLessEqual(len(server.requests), 3)

    def test_a_presigned_url_is_redirected_and_masked(self):
        files = self.fake(serve_range)
        front = self.fake(lambda request: (302, "", {"location": files.endpoint}) if request.path == "/a.csv" else (403, ""))
        self.assertIn(SUM, self.query(url=f"{front.endpoint}/a.csv?X-Amz-Signature={s3server.SECRET}"))
        self.assertIn("has expired", self.query(url=f"{front.endpoint}/b.csv?X-Amz-Signature={s3server.SECRET}"))

    def test_https_is_verified_through_a_proxy(self):
        pem, key = self.directory / "server.pem", self.directory / "server.key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=t", "-addext",
                        "subjectAltName=IP:127.0.0.1", "-out", pem, "-keyout", key], check=True, capture_output=True)
        context, server, tunnel = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), s3server.FaultProxy(), self.fake(None)
        context.load_cert_chain(pem, key)
        server.socket, server.rule, tunnel.RequestHandlerClass = context.wrap_socket(server.socket, server_side=True), serve_range, Tunnel
        common = {"url": self.enterContext(server).endpoint.replace("http", "https") + "/a.csv", "no_proxy": "none"}
        login = tunnel.endpoint.replace("//", "//u:p@")
        self.assertIn(SUM, self.query(https_proxy=login, SSL_CERT_FILE=pem, **common))
        self.assertIn("trusted authority", self.query(https_proxy=login, **common))
        self.assertIn("refused the tunnel with the status 407", self.query(https_proxy=tunnel.endpoint, **common))

    def test_a_plain_request_goes_to_the_proxy_with_its_whole_url(self):
        proxy, url = self.fake(serve_range), f"{self.proxy.endpoint}/a.csv"
        self.assertIn(SUM, self.query(url=url, http_proxy=proxy.endpoint, no_proxy="none"))
        self.assertEqual({request.target for request in proxy.requests}, {url})


class S3OnNodes(WithBucket):
    def start(self, name, *options, **variables):
        with unittest.mock.patch.dict(os.environ, self.environment(**variables), clear=True), contextlib.chdir(self.directory):
            (node,) = nodes.start_cluster(harness.WEIR, self.directory / name, 1, options)
        self.addCleanup(node.stop)

        def weir(*arguments):
            done = subprocess.run([harness.WEIR, *arguments, "--server", node.http], capture_output=True, text=True, timeout=WAIT_SECONDS,
                                  env=self.environment())
            self.assertNotIn(s3server.SECRET, done.stdout + done.stderr)
            return done.stdout + done.stderr

        return node, weir

    def test_a_program_needs_its_own_keys_and_an_allowed_host(self):
        keys = self.write(".aws/credentials", f"[default]\naws_secret_access_key={s3server.SECRET}\n")
        node, weir = self.start("closed", "--allow-hosts", self.proxy.endpoint.removeprefix("http://"))
        program = self.write("sum.sql", f"SELECT sum(n) FROM '{self.bucket.url('a.csv')}'")
        self.assertIn("--lend-s3-credentials", weir("submit", "--wait", program))
        self.assertIn("--allow-hosts", weir("submit", "--wait", program, *self.bucket.server.parameters()))
        self.assertIn("finished", weir("submit", "--wait", program, *self.proxy.parameters()))
        self.assertIn("failed", weir("submit", "--wait", self.write("keys.sql", f"FROM read_csv('{keys}')")))
        self.assertNotIn(s3server.SECRET, serving.request(node.http, "GET", "/v1/jobs").text)

    def test_lent_credentials_stay_at_their_endpoint_and_why_shows_retries(self):
        node, weir = self.start("lending", "--lend-s3-credentials")
        program = self.write("lent.sql", f"CREATE TABLE t (n BIGINT) WITH (path = '{self.bucket.url('a.csv')}'); SELECT sum(n) FROM t")
        self.assertIn("only for its own endpoint", weir("submit", "--wait", program, "-D", f"s3.endpoint={self.bucket.server.endpoint}"))
        self.proxy.rule = lambda _: "throttle"
        job = weir("submit", program).split()[0]
        serving.eventually(lambda: time.sleep(0.2) or "503" in weir("why", job), "weir why shows the manager's retries")
        self.proxy.rule = lambda _: "error" if nodes.workers_of([node]) else None
        serving.eventually(lambda: time.sleep(0.2) or "InternalError" in weir("why", job), "weir why shows the worker's retries")
        self.proxy.rule = lambda _: None
        serving.eventually(lambda: nodes.job_of([node], job)["state"] == "finished", "the job finishes")

    def test_a_stream_is_recognised_although_its_check_times_out(self):
        node, _ = self.start("slow-check", "--lend-s3-credentials")
        self.proxy.rule = lambda _: "throttle"
        source = f"""CREATE TABLE t (n BIGINT) WITH (path = '{self.write("n.jsonl", "")}', follow = true);
            COPY (FROM t JOIN '{self.bucket.url('a.csv')}' USING (n)) TO 'joined' (FORMAT json)"""
        reply = serving.request(node.http, "POST", "/v1/jobs", {"name": "slow.sql", "source": source})
        self.assertIn('"isStreamingSQL":true', reply.text.replace(" ", ""))
