import Locks
import Platform
import Testing

@Suite struct WorkThreadTests {
    private final class Notes: Sendable {
        let numbers = Mutex<[Int]>([])

        func add(_ number: Int) { self.numbers.withLock { $0.append(number) } }
    }

    @Test func `work is carried out in the order in which it was posted`() throws {
        let thread = try WorkThread(name: "test")
        let notes = Notes()

        for number in 0..<100 { thread.post { notes.add(number) } }
        thread.drain()

        #expect(notes.numbers.withLock { $0 } == Array(0..<100))
    }

    /// An object that signals when its last reference is released.
    private final class Token: Sendable {
        private let end: Wakeup

        init(_ end: Wakeup) {
            self.end = end
        }

        deinit { self.end.signal() }
    }

    @Test func `closing releases queued work and waits for the work in progress`() throws {
        let thread = try WorkThread(name: "test")
        let (begun, released, notes) = (Wakeup(), Wakeup(), Notes())
        thread.post {
            begun.signal()
            released.wait()
            notes.add(1)
        }
        thread.post { [token = Token(released)] in withExtendedLifetime(token) { notes.add(2) } }
        begun.wait()

        thread.close()

        #expect(notes.numbers.withLock { $0 } == [1])
    }
}
