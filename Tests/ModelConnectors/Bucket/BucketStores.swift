package import ConnectorKit
import Environment
package import ObjectStorage
import Locks
import Platform
import Units

/// The stores of one run, in which `s3://` URLs refer to the model.
package final class BucketStores: ObjectStores {
    private let server: ModelServer<Bucket>
    private let timeout: Duration
    private let board = RetryBoard.current
    private let stores = Mutex<[String: BucketClient]>([:])

    package init(_ server: ModelServer<Bucket>, _ context: ConnectorContext) {
        self.server = server
        self.timeout = .milliseconds(context.defaults["s3.retry-timeout"].flatMap(DurationText.milliseconds) ?? 900_000)
    }

    package func store(for url: ObjectURL) throws(ConnectorError) -> any ObjectStore {
        guard url.scheme != .file else { return LocalStore() }
        guard url.scheme == .s3 else { throw ObjectFailure.unsupported.error("the model has no web servers") }
        let root = url.with(key: "").text
        return self.stores.withLock {
            let store = $0[root] ?? BucketClient(self.server, root: root, timeout: self.timeout, board: self.board)
            $0[root] = store
            return store
        }
    }

    package func adding(_ settings: [String: String], defaults: [String: String]) -> any ObjectStores { self }

    package func send(_ request: ServiceRequest) -> Pending<ServiceResponse> {
        .failure(ObjectFailure.unsupported.error("the model has no web services"))
    }
}

/// A client that runs each operation in the background, and retries it with the limits and reports of `RetriedCall`.
private final class BucketClient: ObjectStore {
    private typealias Operation<Value: Sendable> = @Sendable (BucketContents) -> Pending<Value>

    private static let firstContactTimeout = Duration.seconds(15)
    private static let warningDelay = Duration.seconds(2)
    private static let warningInterval = Duration.seconds(60)

    private let server: ModelServer<Bucket>
    private let root: String
    private let timeout: Duration
    private let boards: [RetryBoard]
    private let state = Mutex((hasResponded: false, nextWarning: Duration.zero))

    init(_ server: ModelServer<Bucket>, root: String, timeout: Duration, board: RetryBoard) {
        (self.server, self.root, self.timeout, self.boards) = (server, root, timeout, [RetryBoard(), board])
    }

    var problem: String? { self.boards[0].problem }

    func name(of key: String) -> String { self.root + key }
    func head(_ key: String) -> Pending<ObjectVersion?> { self.start("read", key) { $0.head(key) } }
    func remove(_ key: String) -> Pending<Void> { self.start("remove", key) { $0.remove(key) } }
    func startUpload(_ key: String) -> Pending<ObjectUpload> { self.start("write", key) { $0.startUpload(key) } }
    func abort(_ upload: ObjectUpload) -> Pending<Void> { self.start("remove", upload.key) { $0.abort(upload) } }
    func uploads(prefix: String) -> Pending<[ObjectUpload]> {
        self.start("list", prefix) { $0.uploads(prefix: prefix) }
    }

    func list(prefix: String, isRecursive: Bool, after token: String?) -> Pending<ObjectPage> {
        self.start("list", prefix) { $0.list(prefix: prefix, isRecursive: isRecursive, after: token) }
    }

    func read(_ object: ObjectVersion, range: Range<Int64>) -> Pending<ObjectBytes> {
        self.trivialRead(object, range: range) ?? self.start("read", object.key) { $0.read(object, range: range) }
    }

    func get(_ key: String, bytesLimit: Int) -> Pending<StoredObject?> {
        self.start("read", key) { $0.get(key, bytesLimit: bytesLimit) }
    }

    func put(_ key: String, _ bytes: [UInt8], if condition: WriteCondition) -> Pending<ObjectVersion> {
        self.start("write", key) { $0.put(key, bytes, if: condition) }
    }

    func putPart(_ number: Int, of upload: ObjectUpload, _ bytes: [UInt8]) -> Pending<String> {
        self.start("write", upload.key) { $0.putPart(number, of: upload, bytes) }
    }

    func complete(_ upload: ObjectUpload, if condition: WriteCondition) -> Pending<Void> {
        self.start("write", upload.key) { $0.complete(upload, if: condition) }
    }

    private func start<Value>(_ verb: String, _ key: String, _ operation: @escaping Operation<Value>) -> Pending<Value>
    {
        let (result, caller, wakeup) = (Pending<Value>(), ConnectorCaller.current, Wakeup())
        result.onCancel { wakeup.signal() }
        do throws(EnvironmentError) {
            try DetachedThread.start(name: "model-bucket") { [weak result] in
                let outcome = self.retry(operation, "\(verb) '\(self.name(of: key))'", caller, wakeup) { result != nil }
                result?.finish(outcome)
            }
        } catch {
            preconditionFailure("cannot start a request: \(error)")
        }
        return result
    }

    /// Sends one request, and returns nil if there is no response.
    private func attempt<Value>(_ operation: @escaping Operation<Value>, marker: String) -> Pending<Value>.Outcome? {
        let now = SystemWallClock().millisecondsSince1970
        return try? self.server.call { bucket in
            let contents = BucketContents(bucket, root: self.root, now: now, marker: marker)
            defer { bucket = contents.bucket.withLock { $0 } }
            return operation(contents).result
        }
    }

    private func retry<Value>(
        _ operation: @escaping Operation<Value>,
        _ subject: String,
        _ caller: ConnectorCaller?,
        _ wakeup: Wakeup,
        while isWanted: () -> Bool
    ) -> Pending<Value>.Outcome {
        let (marker, start, outage) = (
            ObjectUpload.randomText(), SystemMonotonicClock().now, ModelServer<Bucket>.outage
        )
        var failureCount = 0
        defer { for board in self.boards where failureCount > 0 { board.report(nil, adding: -1) } }
        while isWanted() {
            if let outcome = self.attempt(operation, marker: marker) {
                self.state.withLock { $0.hasResponded = true }
                return outcome
            }
            let elapsed = SystemMonotonicClock().now - start
            var limit = min(caller?.outageLimit ?? self.timeout, self.timeout)
            if !self.server.isReachable, !self.state.withLock({ $0.hasResponded }) {
                limit = min(limit, Self.firstContactTimeout)
            }
            let times = "\(elapsed.components.seconds) s of at most \(limit.components.seconds) s"
            let text = "retrying to \(subject) (\(times)): \(outage)"
            for board in self.boards { board.report(text, adding: failureCount == 0 ? 1 : 0) }
            failureCount += 1
            guard elapsed < limit else { break }
            if elapsed >= Self.warningDelay { self.warn(text, to: caller) }
            let remaining = Int64((limit - elapsed) / .milliseconds(1)) + 1
            wakeup.wait(milliseconds: min(25 << Int64(min(failureCount, 20)), 10_000, remaining))
        }
        let message = "cannot \(subject): \(outage); \(failureCount) attempts failed"
        return .failure(ConnectorError(.external, retry: outage.retry, message))
    }

    private func warn(_ text: String, to caller: ConnectorCaller?) {
        let now = SystemMonotonicClock().now
        let isDue = self.state.withLock {
            guard now >= $0.nextWarning else { return false }
            $0.nextWarning = now + Self.warningInterval
            return true
        }
        guard isDue else { return }
        if let warn = caller?.warn { warn(text) } else { ProcessOutput.writeErrors(Array("warning: \(text)\n".utf8)) }
    }
}
