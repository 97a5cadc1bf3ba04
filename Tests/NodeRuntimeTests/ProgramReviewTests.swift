import ConnectorCatalog
import JobsCore
import Locks
import Testing

@testable import JobManagement
@testable import NodeRuntime
@testable import ProgramRuntime

@Suite struct ProgramReviewTests {
    private static let runtime = RuntimeConfiguration(
        connectors: { _ in ConnectorCatalog.standard },
        checking: ConnectorCheck(ConnectorCatalog.standard.declarations)
    )

    @Test func `the review of a program stops when the caller cancels it`() {
        let forms = (0..<1_000).map { "(define x\($0) (go 0))" }.joined()
        let program = JobSubmission(name: "a.fl", source: Array("(define (go n) (go (+ n 1)))\(forms)".utf8))
        let requests = Mutex(0)

        let review = Self.runtime.review(program) {
            requests.withLock { count in
                count += 1
                return count < 10
            }
        }

        #expect(review.problem == nil)
        #expect(requests.withLock { $0 } >= 10)
    }

    @Test func `a review reports the problems of a program and whether it defines streams`() {
        let stream = """
            (define-stream-processor s
              :source (distributed-files "/a") :sink (distributed-path "/b") :time (lambda (line) 0)
              (filter (lambda (line) true)))
            """
        let reviews = ["(print", "7", stream].map { text in
            Self.runtime.review(JobSubmission(name: "a.fl", source: Array(text.utf8))) { true }
        }

        #expect(reviews.map { $0.problem != nil } == [true, false, false])
        #expect(reviews.map(\.definesStream) == [false, false, true])
    }
}
