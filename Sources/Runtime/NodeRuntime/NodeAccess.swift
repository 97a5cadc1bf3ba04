internal import ClusterCore
internal import ClusterService
internal import FoundationEssentials
internal import JobExecution
internal import JobManagement
internal import JobsCore
internal import Platform
internal import ProgramRuntime
internal import RaftKV
internal import SQLProcess
internal import Synchronization

/// Access to a cluster through a node in this process.
struct NodeAccess: ClusterAccess {
    let node: ClusterNode
    let sql: SQLNodeService?

    func query(_ request: [UInt8]) throws(ClusterError) -> [UInt8] {
        guard let sql else { throw .refused("this node does not serve SQL") }
        return AwaitedValue {
            await withCheckedContinuation { continuation in sql.query(request) { continuation.resume(returning: $0) } }
        }.take()
    }

    func status() throws(ClusterError) -> NodeStatus { AwaitedValue { await self.node.status }.take() }

    func makeGroup(_ name: String, times: GroupTimes?) throws(ClusterError) {
        try self.await { () async throws(ClusterError) in
            try await self.node.makeGroup(name, of: .raftKV, times: times)
        }
    }

    /// Runs an asynchronous operation and blocks the program's thread until it completes.
    private func `await`<Value: Sendable>(
        _ body: @escaping @Sendable () async throws(ClusterError) -> Value
    ) throws(ClusterError) -> Value {
        let result = AwaitedValue { () async -> Result<Value, ClusterError> in
            do throws(ClusterError) {
                return .success(try await body())
            } catch {
                return .failure(error)
            }
        }
        return try result.take().get()
    }

    func item(of key: [UInt8], in group: String, isStale: Bool) throws(ClusterError) -> KeyValueStore.Item? {
        let query = KeyValueQuery.value(of: key).encoded
        if isStale, let known = AwaitedValue({ await self.node.localReply(to: query, in: group) }).take() {
            return KeyValueStore.item(from: known)
        }
        return KeyValueStore.item(from: try self.node.callAndWait(.query(query), group: group))
    }

    func change(_ command: KeyValueCommand, in group: String) throws(ClusterError) -> KeyValueOutcome {
        KeyValueOutcome(try self.node.callAndWait(.command(command.encoded), group: group)) ?? .unreadable
    }

    func entries(of group: String, after key: [UInt8]?) throws(ClusterError) -> KeyValuePage {
        let reply = try self.node.callAndWait(.query(KeyValueQuery.items(after: key).encoded), group: group)
        guard let page = KeyValuePage(reply) else {
            throw .node("cannot decode the response; use the same version of weir everywhere")
        }
        return page
    }

    // MARK: Jobs

    func submit(_ program: JobSubmission, isStream: Bool) throws(ClusterError) -> String {
        let id = try self.await { () async throws(ClusterError) in
            try await JobsClient(self.node).submit(program, isStream: isStream)
        }
        guard let id else {
            throw .refused("cannot submit \(program.name): too many jobs are running or waiting; cancel some of them")
        }
        return JobName.text(of: id)
    }

    func job(_ id: String, waits: Bool) throws(ClusterError) -> SubmittedJobStatus {
        let number = try Self.number(of: id)
        let job = try self.await { () async throws(ClusterError) in try await JobsClient(self.node).job(number) }
        guard let job else { throw .refused("cannot find the job '\(id)'") }
        return SubmittedJobStatus(
            hasEnded: job.state.isTerminal,
            state: "\(job.state)",
            // There is no result until the job has ended.
            result: try? JSONDecoder().decode(ProgramResult.self, from: Data(job.detail.utf8))
        )
    }

    func cancel(_ id: String) throws(ClusterError) {
        let number = try Self.number(of: id)
        try self.await { () async throws(ClusterError) in try await JobsClient(self.node).cancel(number) }
    }

    private static func number(of id: String) throws(ClusterError) -> UInt64 {
        guard let number = JobName.number(of: id) else { throw .refused("cannot find the job '\(id)'") }
        return number
    }
}
