/// The effects that replacing a job with a program would have.
package struct PlanDocument: Codable, Sendable {
    package struct Change: Codable, Sendable {
        package let name: String
        package let kind: String
        package let outcome: String
        package let reason: String

        package init(name: String, kind: String, outcome: String, reason: String) {
            (self.name, self.kind, self.outcome, self.reason) = (name, kind, outcome, reason)
        }
    }

    /// The job from whose checkpoints the program would resume, if any.
    package var replaces: String?

    /// The error with which the replacement would be refused, if any.
    package var refusal: String?
    package var changes: [Change] = []
    package var remarks: [String] = []

    package init() {}
}
