package import ClusterCore
package import ClusterService
import CoreTypes
import FoundationEssentials
package import JobsCore
package import RaftKV
package import ProgramRuntime

/// Access to a cluster over HTTP, for programs that `weir eval` runs.
package struct RemoteCluster: ClusterAccess {
    private var client: ControlClient

    package init(_ client: ControlClient) { self.client = client }

    /// A copy of this client that abandons unresponsive nodes early, for requests that the caller retries.
    var failingFast: RemoteCluster {
        var cluster = self
        cluster.client.failsFast = true
        return cluster
    }

    // MARK: Requests

    /// Sends a request and returns the response.
    ///
    /// Throws for any error status except 404, 412 and, if `acceptsConflict` is true, 409.
    func ask(
        _ method: ControlClient.Method,
        _ path: String,
        body: [UInt8] = [],
        headers: [(name: String, value: String)] = [],
        acceptsConflict: Bool = false
    ) throws(ClusterError) -> ControlClient.Reply {
        let reply = try self.client.send(method, path, body: body, headers: headers)
        switch reply.status {
        case 200..<300, 404, 412: return reply
        case 409 where acceptsConflict: return reply
        case 429: throw .overloaded
        case 503: throw .unavailable(group: path)
        case 504: throw .unknownOutcome
        default: throw .refused(Self.detail(of: reply))
        }
    }

    private static func detail(of reply: ControlClient.Reply) -> String {
        let problem = try? JSONDecoder().decode(ProblemDocument.self, from: Data(reply.body))
        return problem?.detail ?? "the node responded with status \(reply.status)"
    }

    private func ask<Value: Decodable>(
        _ method: ControlClient.Method,
        _ path: String,
        body: some Encodable,
        as type: Value.Type
    ) throws(ClusterError) -> Value {
        let reply = try self.ask(method, path, body: Self.encoded(body))
        guard reply.status < 300 else { throw .refused(Self.detail(of: reply)) }
        do {
            return try JSONDecoder().decode(type, from: Data(reply.body))
        } catch {
            throw .node(
                "cannot decode the node's response: \(error); use the same version of weir on the client and the nodes"
            )
        }
    }

    private struct Nothing: Encodable {}

    private static func encoded(_ value: some Encodable) -> [UInt8] {
        guard !(value is Nothing) else { return [] }
        let encoder = JSONEncoder()
        // The server recognises a retried request only if its bytes are identical.
        encoder.outputFormatting = .sortedKeys
        guard let data = try? encoder.encode(value) else {
            preconditionFailure("strings and numbers always encode")
        }
        return Array(data)
    }

    package func query(_ request: [UInt8]) throws(ClusterError) -> [UInt8] {
        try self.client.send(.post, "/v1/sql", body: request).body
    }

    // MARK: Nodes and groups

    package func status() throws(ClusterError) -> NodeStatus {
        try self.ask(.get, "/v1/nodes", body: Nothing(), as: NodeStatus.self)
    }

    package func makeGroup(_ name: String, times: GroupTimes?) throws(ClusterError) {
        let body = GroupTimesDocument(
            electionTimeout: times?.electionTimeout,
            heartbeatInterval: times?.heartbeatInterval
        )
        // If the group already exists, it keeps its current timings.
        _ = try self.ask(.put, "/v1/raft/\(name)", body: Self.encoded(body), acceptsConflict: true)
    }

    private static func path(_ group: String, _ key: [UInt8]) -> String {
        "/v1/raft/\(group)/\(PercentCoding.encode(key))"
    }

    package func item(of key: [UInt8], in group: String, isStale: Bool) throws(ClusterError) -> KeyValueStore.Item? {
        let query = isStale ? "?consistency=stale" : ""
        let reply = try self.ask(.get, Self.path(group, key) + query)
        guard reply.status == 200 else { return nil }
        guard let version = reply.entityTag.flatMap({ UInt64($0.filter(\.isNumber)) }) else {
            throw .node(
                "the node's response does not include the key's version; use the same version of weir on the client "
                    + "and the nodes"
            )
        }
        return KeyValueStore.Item(value: reply.body, version: version)
    }

    package func change(_ command: KeyValueCommand, in group: String) throws(ClusterError) -> KeyValueOutcome {
        var headers: [(name: String, value: String)] = []
        if let request = command.request {
            headers.append(("Idempotency-Key", String(decoding: request.bytes, as: UTF8.self)))
        }
        let path = Self.path(group, command.key)
        let status: Int
        switch (command.condition, command.value) {
        case (.hasValue(let expected), let value?):
            let texts = [expected, value].map { String(decoding: $0, as: UTF8.self) }
            let body = ["expected": texts[0], "value": texts[1]]
            status = try self.ask(.post, path, body: Self.encoded(body), headers: headers).status
        case (let condition, let value):
            if case .isAbsent = condition { headers.append(("If-None-Match", "*")) }
            if case .isPresent = condition { headers.append(("If-Match", "*")) }
            if case .hasVersion(let version) = condition { headers.append(("If-Match", "\"\(version)\"")) }
            status = try self.ask(value == nil ? .delete : .put, path, body: value ?? [], headers: headers).status
        }
        return switch status {
        case 404: .absent
        case 412: .conflict(version: 0)
        default: .done(version: 0)
        }
    }

    package func entries(of group: String, after key: [UInt8]?) throws(ClusterError) -> KeyValuePage {
        let query = key.map { "?after=\(PercentCoding.encode(PercentCoding.encode($0).utf8.map { $0 }))" } ?? ""
        let page = try self.ask(.get, "/v1/raft/\(group)\(query)", body: Nothing(), as: KeyPageDocument.self)
        let entries = page.items.compactMap { item -> KeyValuePage.Entry? in
            let value =
                item.value.map { Array($0.utf8) } ?? item.base64.flatMap { Data(base64Encoded: $0) }.map { Array($0) }
            guard let key = PercentCoding.decode(item.key.utf8), let value else { return nil }
            return KeyValuePage.Entry(key: key, item: KeyValueStore.Item(value: value, version: item.version))
        }
        return KeyValuePage(entries: entries, isLast: page.next == nil)
    }

    // MARK: Jobs

    /// Submits a job.
    ///
    /// `isStream` is ignored, because the receiving node determines that itself.
    package func submit(_ program: JobSubmission, isStream: Bool) throws(ClusterError) -> String {
        var submission = SubmissionDocument(
            source: program.source,
            name: program.name,
            args: Dictionary(program.parameters.map { ($0.name, $0.value) }) { $1 },
            program.settings
        )
        submission.job = program.job
        if program.replacesRunning { submission.replace = true }
        if program.startsOver { submission.fromStart = true }
        if program.keepsState { submission.keepState = true }
        submission.options = Data(program.optionValues)
        var headers = program.key.map { [("Idempotency-Key", String(decoding: $0.bytes, as: UTF8.self))] } ?? []
        if let trace = program.trace { headers.append(("traceparent", trace.traceparent)) }
        let reply = try self.ask(.post, "/v1/jobs", body: Self.encoded(submission), headers: headers)
        return try Self.document(reply).id
    }

    private static func document(_ reply: ControlClient.Reply) throws(ClusterError) -> JobDocument {
        guard reply.status < 300, let job = try? JSONDecoder().decode(JobDocument.self, from: Data(reply.body)) else {
            throw .refused(self.detail(of: reply))
        }
        return job
    }

    package func job(_ id: String, waits: Bool) throws(ClusterError) -> SubmittedJobStatus {
        let job = try Self.document(try self.ask(.get, "/v1/jobs/\(id)\(waits ? "?wait=5s" : "")"))
        return SubmittedJobStatus(hasEnded: job.hasEnded, state: job.state.rawValue, result: job.result)
    }

    package func cancel(_ id: String) throws(ClusterError) { _ = try self.ask(.delete, "/v1/jobs/\(id)") }
}
