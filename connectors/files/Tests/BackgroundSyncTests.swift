import Foundation
import Testing

@testable import FilesConnector

@Suite struct BackgroundSyncTests {
    /// The time that a test waits before it fails, which is far above what a busy machine needs.
    private static let timeout = Duration.seconds(120)

    private let directory = TemporaryDirectory()

    @Test func `a failed sync is reported by the next wait or start`() throws {
        // The null device cannot be synced.
        let file = try OpenFile(reading: "/dev/null")
        var sync = BackgroundSync()
        var codes: [Int32] = []

        try sync.start(file.descriptor)
        do { try sync.wait() } catch { codes.append(error.code) }
        let deadline = ContinuousClock.now + Self.timeout
        do { while ContinuousClock.now < deadline, sched_yield() == 0 { try sync.start(file.descriptor) } } catch {
            codes.append(error.code)
        }

        #expect(codes == [EINVAL, EINVAL])
    }

    @Test func `a durable part that is synced while it is written is complete`() throws {
        let sink = PathSink(path: self.directory.file("out"), options: PathSinkOptions(isDurable: true))
        let text = String(repeating: "0123456789abcde\n", count: 300_000)

        try sink.prepare()
        try sink.commit([try sink.part(0, text)])

        let isComplete = try self.directory.read("out/part-00000") == Array(text.utf8)
        #expect(isComplete)
    }
}
