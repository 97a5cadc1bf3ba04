import ConnectorKit
import HTTPCore
import ObjectStorage
import Testing

@testable import RemoteStorage

/// These tests only compute addresses, and connect to none of them.
@Suite struct S3SettingsTests {
    private static let lending = [AWSEnvironment.lendingVariable: "true", "AWS_ENDPOINT_URL": "http://own.test"]

    private func settings(
        _ parameters: [String: String] = [:],
        _ variables: [String: String] = [:],
        onNode: Bool = false
    ) throws -> S3Settings {
        try S3Settings(S3Parameters(parameters), AWSEnvironment { variables[$0] }, isRestricted: onNode)
    }

    @Test func `a bucket is a host at AWS, and a path at a given endpoint`() throws {
        let (standard, given) = (try self.settings(), try self.settings(["s3.endpoint": "https://s.test:443/v1/"]))

        #expect(standard.url(ofBucket: "a", region: "eu-west-1") == "https://a.s3.eu-west-1.amazonaws.com")
        #expect(standard.url(ofBucket: "a.b", region: "cn-north-1") == "https://s3.cn-north-1.amazonaws.com.cn/a.b")
        #expect(given.url(ofBucket: "a", region: "auto") == "https://s.test/v1/a")
    }

    @Test func `a given endpoint disables the default addresses of the credential services`() throws {
        let all = try [
            self.settings(), self.settings(["s3.endpoint": "http://s.test"]),
            self.settings([:], ["AWS_EC2_METADATA_DISABLED": "TRUE"]),
        ]

        #expect(
            all.map { CredentialChain(settings: $0, isRenewal: false).metadataURL } == [
                "http://169.254.169.254", nil, nil,
            ]
        )
        #expect(all[1].url(ofService: "sts", region: "us-east-1") == nil)
    }

    @Test func `the token of a container is not sent to another host without TLS`() throws {
        let settings = try self.settings([:], ["AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://other.test/"])

        #expect(throws: ConnectorError.self) {
            try CredentialChain(settings: settings, isRenewal: false).containerURL()
        }
    }

    @Test(arguments: [
        ["s3.endpont": "http://a.test"], ["s3.endpoint": "a.test"], ["s3.region": "a.test/"],
        ["s3.region": "s3-us-west-2"],
        ["s3.access-key-id": "a"], ["s3.access-key-id": "a\nb", "s3.secret-access-key": "c"],
        ["s3.anonymous": "perhaps"],
    ])
    func `an invalid setting is refused`(_ parameters: [String: String]) {
        #expect(throws: ConnectorError.self) { try self.settings(parameters) }
    }

    @Test func `a node lends its credentials only for its own endpoint`() throws {
        let lent = try self.settings(["s3.endpoint": "http://own.test/", "s3.bucket": "b"], Self.lending, onNode: true)
        let (own, other) = (try OutboundURL("http://own.test").origin, try OutboundURL("http://own.test:81").origin)

        #expect(!lent.isEndpointRestricted)
        try lent.checkSigning(for: own, service: "s3", region: "r")
        for (origin, service) in [(other, "s3"), (own, "sts")] {
            #expect(throws: ConnectorError.self) { try lent.checkSigning(for: origin, service: service, region: "r") }
        }
        for parameters in [
            ["s3.endpoint": "http://other.test"], ["s3.profile": "a"], ["s3.path-style-access": "false"],
        ] {
            #expect(throws: ConnectorError.self) { try self.settings(parameters, Self.lending, onNode: true) }
        }
        #expect(throws: ConnectorError.self) { try self.settings(onNode: true) }
    }

    @Test func `no entry of the allow-list opens a link-local address to a store`() throws {
        var policy = try HostPolicy("0.0.0.0/0")
        policy.refusesSpecialAddresses = true

        for (host, isAllowed) in [("169.254.169.254", false), ("10.0.0.1", true)] {
            #expect(
                try policy.allows(#require(IPAddress(host)), for: OutboundURL("http://\(host)").origin) == isAllowed
            )
        }
    }

    @Test func `the exceptions of a proxy match whole labels, ports and networks`() throws {
        let rules = ProxyRules { ["HTTPS_PROXY": "p.test:3128", "no_proxy": ".a.test, b.test:8,10.0.0.0/8"][$0] }
        let hosts = ["a.test", "x.a.test", "xa.test", "b.test:8", "b.test", "10.1.1.1"]

        #expect(
            try hosts.filter { try rules.proxy(for: OutboundURL("https://\($0)").origin) != nil } == [
                "xa.test", "b.test",
            ]
        )
    }

    @Test func `credentials are renewed five minutes early`() throws {
        var keys = try #require(try AccessKeys(id: "a", secret: "b", token: nil, source: ""))
        keys.expiry = ISOTime.milliseconds("1970-01-01T03:00:00.25+02:00")

        #expect([0, 3_400_000, 3_600_000].map { keys.renewalTime(at: $0) } == [3_300_000, 3_430_000, 3_601_000])
    }

    @Test func `a signature for a catalog equals that of botocore`() throws {
        let keys = try #require(
            try AccessKeys(id: "a", secret: String(repeating: "s", count: 70), token: "t", source: "")
        )
        var request = try OutboundRequest(
            "POST",
            "https://c.test/v1/a%3Ab?b-c=1&b=%20&a",
            headers: ["X-A": " 1  2"],
            body: [49]
        )

        request.sign(with: keys, region: "r", service: "glue", millisecondsSince1970: 1_500)

        #expect(
            request.headers[name: "authorization"]?.suffix(64)
                == "756c65db30d8f2de0840098ffbc0b5a60e942f73992fdd3bfa447f8eeee6f36d"
        )
    }
}
