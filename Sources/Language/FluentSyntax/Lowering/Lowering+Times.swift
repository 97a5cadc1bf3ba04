/// The lowering of builtins that take a time zone.
extension Lowering {
    /// Lowers the arguments of a time builtin.
    ///
    /// The option `:zone "Europe/Berlin"` becomes the last argument.
    mutating func timeArguments(_ builtin: Builtin, _ items: [SyntaxNode]) -> [Expression] {
        let optional = items.dropFirst(1 + builtin.signature.minimumCount)
        guard let start = optional.firstIndex(where: { $0.keywordName != nil }) else {
            return items.dropFirst().map { self.lower($0) }
        }
        var arguments = items[1..<start].map { self.lower($0) }
        for option in self.optionPairs(items[start...], of: builtin.name) {
            let value = self.lower(option.value)
            guard option.name == "zone" else {
                self.reportUnknownOption(option, of: builtin.name, help: "write \(builtin.usage)")
                continue
            }
            if arguments.count == 1 { arguments.append(Expression(.constant(.nil), range: option.range)) }
            arguments.append(value)
        }
        return arguments
    }

    /// Validates the time pattern or calendar unit of a call, if it is a constant.
    mutating func checkTimeArguments(_ builtin: Builtin, _ arguments: [Expression]) {
        if builtin == .addTime || builtin == .truncateTime {
            let unit = arguments[builtin.signature.minimumCount - 1]
            guard let name = unit.constant?.optionText, CalendarUnit(name: name) == nil else { return }
            let message = "\(builtin.name) has no unit \(name)"
            return self.diagnostics.error("time-unit", message, help: CalendarUnit.advice, at: unit.range)
        }
        guard arguments.count > 1, case .string(let text)? = arguments[1].constant else { return }
        func diagnostic(_ problem: TimePattern.Problem) -> Diagnostic {
            let message = "the pattern \"\(String(decoding: text, as: UTF8.self))\" \(problem.message)"
            return Diagnostic(.error, "time-pattern", message, help: problem.help, at: arguments[1].range)
        }
        do throws(TimePattern.Problem) {
            let pattern = try TimePattern(text)
            if builtin == .formatTime {
                if let problem = pattern.confusedLetter { self.mistakes.add(diagnostic(problem)) }
            } else if let problem = pattern.readingProblem {
                self.diagnostics.add(diagnostic(problem))
            } else if pattern.lacksYear {
                let help = "add the year to the text and to the pattern: (parse-time (str \"2024 \" text) \"yyyy …\")"
                self.mistakes.add(diagnostic(.init(message: "has no year, so its dates would be in 1970", help: help)))
            }
        } catch {
            self.diagnostics.add(diagnostic(error))
        }
    }
}

extension Builtin {
    /// Whether the builtin takes a time zone as its last, optional argument.
    package var takesZone: Bool { [.parseTime, .formatTime, .addTime, .truncateTime].contains(self) }
}
