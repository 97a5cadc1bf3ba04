import ActorSimulation
import CoreTypes
import JobPlan
import ProgramRuntime
import WireFormat

/// The result of simulating a program with actors, as text or JSON.
struct ActorStoryReport {
    let path: String
    let search: ProgramSimulation.Search

    /// The condition of each invariant, by name.
    let conditions: [String: String]

    /// The flags needed to reproduce a run, each preceded by a space.
    var flags = ""

    // MARK: Text

    var text: String {
        guard let finding = self.search.finding else { return self.successText }
        let when =
            finding.seed == nil
            ? " even without injected faults. The sequence of events:"
            : " in run \(self.search.runCount). The shortest sequence of events:"
        var lines = [finding.failure.title + when, ""]
        for (number, event) in finding.story.enumerated() {
            let place = "\(number + 1)"
            lines.append(String(repeating: " ", count: max(0, 4 - place.count)) + "\(place)  \(event.text)")
            lines += event.details.map { "        \($0)" }
        }
        lines.append("")
        lines += self.end(of: finding.failure).split(separator: "\n").map { "      \($0)" }
        if let seed = finding.seed {
            lines += ["", "to reproduce: weir sim \(self.path) --seed \(seed) --runs 1\(self.flags)"]
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private var successText: String {
        var text = "\(self.search.runCount) runs, no failures\n"
        if let refusal = self.search.refusal {
            text = "\(self.search.runCount) runs, no invariant violations\n"
            text += "a message failed in \(self.search.refusalCount) of them; the first failure: \(refusal)\n"
        }
        if self.search.failsEveryRun {
            text +=
                "error: the simulation failed because a message failed in every run; fix the clause that handles it, "
                + "or catch the error\n"
        }
        guard self.search.cutCount > 0 else { return text }
        let count = self.search.cutCount == self.search.runCount ? "all" : "\(self.search.cutCount)"
        return text
            + "\(count) of them were stopped after \(SimulatedActors.changesLimit) state changes, while the program "
            + "was still running\n"
    }

    /// Returns a description of the state at the end of the failing run.
    private func end(of failure: SimulatedActors.Failure) -> String {
        switch failure {
        case .broken(let invariant, nil):
            let words = (self.conditions[invariant] ?? invariant).split { $0.isWhitespace }
            return "this condition is now false: \(words.joined(separator: " "))"
        case .broken(_, let reason?), .program(let reason): return reason
        case .endless(_, let steps):
            return
                "it has not finished after \(Quantity.exact(steps)) steps; is there an infinite loop or recursion?"
        case .stuck: return "the program is now waiting for a reply, but all actors are idle"
        }
    }

    // MARK: JSON

    var document: JSONValue {
        let finding = self.search.finding
        return .object([
            .init("runs", .integer(Int64(self.search.runCount))),
            .init("endedRuns", .integer(Int64(self.search.cutCount))),
            .init("runsWithFailedMessages", .integer(Int64(self.search.refusalCount))),
            .init(
                "failure",
                .text(finding?.failure.title ?? (self.search.failsEveryRun ? "a message failed in every run" : nil))
            ),
            .init("reason", .text(finding.map { self.end(of: $0.failure) })),
            .init("seed", finding?.seed.map { .integer(Int64(bitPattern: $0)) } ?? .null),
            .init("story", .array((finding?.story ?? []).map(Self.document))),
        ])
    }

    private static func document(_ event: ActorStory.Event) -> JSONValue {
        .object([
            .init("text", .string(event.text)),
            .init("details", .array(event.details.map { .string($0) })),
        ])
    }
}

extension SimulatedActors.Failure {
    /// A short description of the failure.
    fileprivate var title: String {
        switch self {
        case .broken(let invariant, nil): "\(invariant) does not hold"
        case .broken(let invariant, _): "\(invariant) cannot be checked"
        case .stuck: "the program waits forever"
        case .program: "the program fails"
        case .endless(let actor, _): "\(actor) never finishes processing a message"
        }
    }
}
