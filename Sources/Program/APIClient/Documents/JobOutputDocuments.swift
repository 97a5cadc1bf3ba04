package import JobManagement

/// A page of the output of a job: `GET /v1/jobs/ID/results`.
package struct ResultPageDocument: Codable, Sendable {
    package let lines: [String]

    /// The `cursor` query parameter for requesting the next page.
    package let next: String

    /// Whether the job may still produce more lines.
    package let isOpen: Bool

    package init(lines: [String], next: String, isOpen: Bool) {
        self.lines = lines
        self.next = next
        self.isOpen = isOpen
    }
}

/// The output of the worker processes of a job: `GET /v1/jobs/ID/logs`.
package struct LogsDocument: Codable, Sendable {
    package struct Log: Codable, Sendable {
        package let node: UInt32
        package let text: String

        package init(node: UInt32, text: String) {
            self.node = node
            self.text = text
        }
    }

    package let logs: [Log]

    package init(logs: [Log]) {
        self.logs = logs
    }
}

/// The response to a savepoint request, which lists the savepoints that were written.
package struct SavepointsDocument: Codable, Sendable {
    package let savepoints: [String]

    package init(savepoints: [String]) {
        self.savepoints = savepoints
    }
}

/// The newest checkpoint of each stream of a job: `GET /v1/jobs/ID/checkpoints`.
package struct CheckpointsDocument: Codable, Sendable {
    package let checkpoints: [StoredCheckpoint]

    package init(checkpoints: [StoredCheckpoint]) {
        self.checkpoints = checkpoints
    }
}
