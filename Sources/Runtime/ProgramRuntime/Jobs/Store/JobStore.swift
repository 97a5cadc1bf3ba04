package import ClusterService
internal import ConnectorKit
package import DataService
internal import Engine
internal import Environment
internal import FluentSyntax
internal import JobManagement
internal import Locks
internal import Platform
internal import SimulationSwitch
internal import WorkerService

/// Access to the transactional store, shared by the jobs of one program or one worker process.
///
/// Isolation: any thread.
final class JobStore: Sendable {
    private struct State {
        var maps: [String: MapFollower] = [:]
        var relay: StoreRelay?
        var batchSinkNumbers: [String: [Int]] = [:]
    }

    private let open: @Sendable () throws -> any DataLog
    private let state = Mutex(State())

    /// Creates the store.
    ///
    /// `open` is called when a job first accesses the store.
    init(open: @escaping @Sendable () throws -> any DataLog) { self.open = open }

    /// Returns a store client that retries requests until the given timeout expires.
    func client(
        timeoutMilliseconds: Int64,
        isCancelled: @escaping @Sendable () -> Bool = { false }
    ) throws(StoreFailure) -> StoreClient {
        do {
            return StoreClient(try self.open(), timeoutMilliseconds: timeoutMilliseconds, isCancelled: isCancelled)
        } catch {
            throw StoreFailure("\(error)", isTransient: false)
        }
    }

    /// Assigns numbers to the sinks of a batch job, which are the same in every run even if other jobs are skipped.
    func reserveBatchSinks(_ numbers: Range<Int>, for outputID: String?) {
        guard let outputID, !numbers.isEmpty else { return }
        self.state.withLock { $0.batchSinkNumbers[outputID] = Array(numbers) }
    }

    /// Returns the number of a job's next sink, and starts again with the first one if the job is planned again.
    func nextBatchSinkNumber(of outputID: String) -> Int? {
        self.state.withLock { state in
            guard let number = state.batchSinkNumbers[outputID]?.removeFirst() else { return nil }
            state.batchSinkNumbers[outputID]?.append(number)
            return number
        }
    }

    /// Returns the address at which child processes reach the store.
    func relayAddress() throws -> ParentAddress {
        try self.state.withLock { state in
            let relay = try state.relay ?? StoreRelay(self.open())
            state.relay = relay
            return relay.address
        }
    }

    /// Returns the cache of a map, which all jobs share.
    func follower(of map: DataReference, limitBytes: Int64) -> MapFollower {
        self.state.withLock { state in
            let follower = state.maps[map.name] ?? MapFollower(map, limitBytes: limitBytes)
            state.maps[map.name] = follower
            return follower
        }
    }

    /// Stops the background threads that use the store.
    ///
    /// Call it after the last job has ended.
    func close() {
        let state = self.state.withLock { exchange(&$0, with: State()) }
        for follower in state.maps.values { follower.close() }
        state.relay?.close()
    }
}

/// A relay that gives this process's child workers access to its store.
package final class StoreRelay: Sendable {
    private let listener: ParentListener

    /// The name of the file in the node's directory that holds the relay's address.
    ///
    /// Only the user that runs the node can read it.
    private static let fileName = "store-relay"
    private static let fileBytesLimit = 256

    /// The name of the parameter that passes the relay's address to workers that do not belong to a node.
    static let parameter = "weir.store-relay"

    var address: ParentAddress { self.listener.address }

    /// Creates a relay; `serveOther` returns whether it has taken a request, which it may answer later.
    package init(
        _ log: any DataLog,
        node: ClusterNode? = nil,
        serveOther: @escaping @Sendable ([UInt8], _ respond: @escaping @Sendable ([UInt8]) -> Void) -> Bool = { _, _ in
            false
        }
    ) throws {
        let entropy = SystemEntropy()
        self.listener = try ParentListener(token: JobToken(high: entropy.next(), low: entropy.next())) {
            if let node, JobsLink.isRequest($0) { return JobsLink.serve($0, on: node, respond: $1) }
            if !serveOther($0, $1) { RelayedDataLog.serve($0, from: log, respond: $1) }
        }
    }

    /// Writes the relay's address to the node's directory, where the node's workers read it.
    package func publish(inNodeDirectory directory: String) throws {
        // If the disk is full, a worker must not find the address of the node's previous run, because it would keep it.
        try? LocalDisk().remove("\(directory)/\(Self.fileName)")
        try WholeFile.write(Array(self.address.text.utf8), to: "\(directory)/\(Self.fileName)")
    }

    package func close() { self.listener.close() }

    /// Returns the store of the process that started this worker.
    ///
    /// The connection is opened on the first request. A worker that belongs to a node ignores `parameters`, because the
    /// job's submitter controls them.
    static func parentStore(nodeDirectory: String?, parameters: [String: String]) -> any DataLog {
        RelayedDataLog(send: self.sender(nodeDirectory: nodeDirectory, parameters: parameters))
    }

    private final class Connection: Sendable {
        let link = Mutex<ParentLink?>(nil)
    }

    private static let shared = ProcessLocal { Connection() }

    static func sender(nodeDirectory: String?, parameters: [String: String] = [:]) -> RelayedDataLog.Send {
        // A link is never closed, so the tenants of a process use the same one.
        let known: Connection = Tenant.current == nil ? Connection() : Self.shared.value
        return { request, receive in
            let link = known.link.withLock { link in
                link = link ?? Self.address(nodeDirectory, parameters).map { ParentLink($0) }
                return link
            }
            guard let link else { return receive(nil) }
            link.send(request, receive: receive)
        }
    }

    private static func address(_ nodeDirectory: String?, _ parameters: [String: String]) -> ParentAddress? {
        guard let nodeDirectory else { return parameters[Self.parameter].flatMap { ParentAddress($0) } }
        let bytes = try? WholeFile.read("\(nodeDirectory)/\(Self.fileName)", byteLimit: Self.fileBytesLimit)
        return bytes.flatMap { ParentAddress(String(decoding: $0, as: UTF8.self)) }
    }
}

extension ConnectorError {
    /// Converts a store failure.
    ///
    /// `attempt` describes what failed, such as `write to map totals`.
    init(_ failure: StoreFailure, _ attempt: String) {
        let retry: Retry = failure.isTransient ? .after(.seconds(1)) : .never
        self.init(.external, retry: retry, "cannot \(attempt): \(failure.message)")
    }

    /// Runs `body`, and converts any store failure to a connector error.
    static func wrapping<Result>(
        _ attempt: @autoclosure () -> String,
        _ body: () throws(StoreFailure) -> Result
    ) throws(ConnectorError) -> Result {
        do throws(StoreFailure) { return try body() } catch { throw ConnectorError(error, attempt()) }
    }
}

/// A flag that one thread sets and other threads read.
final class StopFlag: Sendable {
    private let value = Atomic(false)

    var isRaised: Bool { self.value.load(ordering: .acquiring) }

    func raise() { self.value.store(true, ordering: .releasing) }
}
