/// What a program in either language does with a batch job that an earlier run may have finished.
package enum BatchRepetition: Hashable, Sendable {
    case skip(BatchLedger.Entry)

    /// The job runs under the output ID of its earlier attempts, by which a sink recognises a repeated commit.
    case attempt

    /// The streams before the finished job have read more input, so its output is a new commit.
    case runForNewInput

    package init(of entry: BatchLedger.Entry?, after input: UpstreamInput) {
        if let entry, entry.isFinished {
            self = entry.isOutdated(by: input) ? .runForNewInput : .skip(entry)
        } else {
            self = .attempt
        }
    }
}
