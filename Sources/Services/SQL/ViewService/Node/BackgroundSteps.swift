internal import Environment
internal import Locks
internal import Platform

/// The steps that wait for other systems, which run on threads of their own and back off after failures.
final class BackgroundSteps: Sendable {
    /// The number of attempts of each job's step, and the time of the next one, which is nil while one is running.
    private let attempts = Mutex<[UInt64: (count: Int, nextAt: Duration?)]>([:])
    private static let threadLimit = 4
    private static let pauseLimit = Duration.seconds(30)

    /// Runs `body` with the number of the attempt, unless it must wait for a later round.
    func start(_ job: UInt64, _ body: @escaping @Sendable (_ attempt: Int) throws -> Void) {
        let now = SystemMonotonicClock().now
        let attempt = self.attempts.withLock { attempts -> Int? in
            // A step that is long overdue is no longer wanted.
            attempts = attempts.filter { $0.value.nextAt.map { now - $0 < Self.pauseLimit * 10 } ?? true }
            let last = attempts[job] ?? (0, now)
            guard let due = last.nextAt, due <= now,
                attempts.values.count(where: { $0.nextAt == nil }) < Self.threadLimit
            else { return nil }
            attempts[job] = (last.count + 1, nil)
            return last.count + 1
        }
        guard let attempt else { return }
        let finish: @Sendable (Bool) -> Void = { isDone in
            let next = SystemMonotonicClock().now + min(.milliseconds(100 << min(attempt, 10)), Self.pauseLimit)
            self.attempts.withLock { attempts in
                assert(attempts[job]?.count == attempt, "a job has one running step at a time")
                attempts[job] = isDone ? nil : (attempt, next)
            }
        }
        do { try DetachedThread.start(name: "weir-views") { finish((try? body(attempt)) != nil) } } catch {
            finish(false)
        }
    }
}
