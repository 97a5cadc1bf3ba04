import APIClient
import Foundation
import Testing

@testable import ControlAPI

/// Sends the requests that `openapi.json` describes to a node.
@Suite struct DescribedRoutesTests {
    private struct Description: Decodable {
        struct Operation: Decodable {
            let operationId: String
            let responses: [String: Anything]
        }

        /// A placeholder that decodes from any JSON value.
        struct Anything: Decodable { init(from decoder: any Decoder) {} }

        /// A path's operations, without the parameters that appear among them.
        struct Path: Decodable {
            let operations: [String: Operation]

            init(from decoder: any Decoder) throws {
                let container = try decoder.container(keyedBy: Method.self)
                var operations: [String: Operation] = [:]
                for method in container.allKeys {
                    operations[method.rawValue] = try container.decode(Operation.self, forKey: method)
                }
                self.operations = operations
            }
        }

        enum Method: String, CodingKey { case get, put, post, delete }

        let paths: [String: Path]
    }

    /// Values for path parameters that make every request valid.
    private static let examples = [
        "{id}": "job-999", "{number}": "999", "{group}": "settings", "{key}": "limit", "{map}": "prices",
        "{queue}": "orders", "{item}": "1-1", "{type}": "cart", "{space}": "map:prices", "{file}": "blob",
    ]

    @Test func `every described request gets a described response`() async throws {
        let (count, problems) = try await askingNode { client in
            let description = try JSONDecoder().decode(
                Description.self,
                from: Data(client.send(.get, "/openapi.json").body)
            )
            var count = 0
            var problems: [String] = []
            for (path, described) in description.paths.sorted(by: { $0.key < $1.key }) {
                let place = Self.examples.reduce(path) { $0.replacingOccurrences(of: $1.key, with: $1.value) }
                for (name, operation) in described.operations {
                    guard let method = Self.method(name) else { continue }
                    let status = try client.send(method, place, body: Array("{}".utf8)).status
                    if operation.responses["\(status)"] == nil {
                        problems.append("\(operation.operationId) returned \(status)")
                    }
                    count += 1
                }
            }
            return (count, problems)
        }

        #expect(problems == [])
        #expect(count >= 15)
    }

    @Test func `log metrics have both their counter names and their earlier names`() async throws {
        let text = try await askingNode { try $0.send(.get, "/metrics").body }
        let names = String(decoding: text, as: UTF8.self).split(separator: "\n").map { $0.prefix { $0 != "{" } }

        for name in ["committed_entries_total", "applied_entries_total", "commit_index", "applied_index"] {
            #expect(names.contains("weir_raft_\(name)"))
        }
    }

    @Test func `every operation documents the statuses with which it may be refused`() async throws {
        let description = try JSONDecoder().decode(Description.self, from: Data(WebAsset.bytes(of: "openapi.json")))

        for (path, described) in description.paths {
            for (name, operation) in described.operations {
                let hasBody = ["post", "put"].contains(name)
                let isOpen = ["/healthz", "/readyz"].contains(path)
                let expected = ["403"] + (isOpen ? [] : ["401"]) + (hasBody ? ["400", "408", "413"] : [])
                #expect(expected.allSatisfy { operation.responses[$0] != nil }, "\(name) \(path)")
            }
        }
    }

    private static func method(_ name: String) -> ControlClient.Method? {
        switch name {
        case "get": .get
        case "post": .post
        case "put": .put
        case "delete": .delete
        default: nil
        }
    }
}
