import ConnectorKit
import ObjectStorage
import Synchronization
import Testing

struct ReplacedObjectTests {
    /// A store whose only object is replaced during each read, until it has reached its last version.
    private final class ChangingStore: ImmediateStore {
        private let current = Mutex<UInt8>(0)
        private let last: UInt8

        init(last: UInt8) { self.last = last }

        func name(of key: String) -> String { key }
        func request<Value>(_ body: () throws(ConnectorError) -> Value) -> Pending<Value> { Pending(catching: body) }
        func keys(prefix: String) -> [String] { [] }
        func delete(_ key: String) {}

        func version(of key: String) -> ObjectVersion? {
            ObjectVersion(key: key, byteCount: 1, tag: self.current.withLock { "\($0)" })
        }

        func bytes(of key: String, in range: Range<Int64>) -> ObjectBytes {
            defer { self.current.withLock { $0 = min($0 + 1, self.last) } }
            return ObjectBytes([self.current.withLock { $0 }][...])
        }

        func replace(
            _ key: String,
            marker: String?,
            if condition: WriteCondition,
            next: () throws(ConnectorError) -> [UInt8]?
        ) -> ObjectVersion? { nil }
    }

    @Test func `reading a whole object returns the version that has replaced it`() throws {
        #expect(try ChangingStore(last: 2).get("hint", bytesLimit: 1).wait()?.bytes == [2])
    }

    @Test func `reading an object that keeps changing fails`() {
        #expect(ChangingStore(last: 200).get("hint", bytesLimit: 1).error?.objectFailure == .changed)
    }
}
