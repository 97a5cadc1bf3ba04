package import FluentSyntax

/// The properties of a program's text that decide whether a local run keeps state.
extension Program {
    /// Whether the program gives a queue the option `:durability`, whose only value is `'persistent`.
    package var asksForPersistence: Bool {
        self.containsConnector { name, options in
            name == StoreConnector.queue.rawValue && options.contains("durability")
        }
    }

    /// Whether the program has a connector other than those of files, the console and its own store.
    package var usesOtherSystems: Bool {
        self.containsConnector { name, _ in
            StoreConnector(rawValue: name) == nil && DataForm(rawValue: name) == nil
                && CallTraits(of: name).isDisjoint(with: [.files, .console])
        }
    }

    /// Whether the program has a map, and does nothing but define, start and await jobs.
    package var onlyRunsJobsWithMap: Bool {
        guard self.containsConnector(where: { name, _ in name == StoreConnector.map.rawValue }) else { return false }
        return !self.forms.contains { form in
            form.containsAny { expression in
                guard case .builtin(let builtin, _) = expression.kind else { return false }
                switch builtin.handler {
                case .output, .cluster, .actors, .services, .http, .store, .transaction: return true
                case .pure, .machine, .mapLookup, .environment, .operator, .jobs: return false
                }
            }
        }
    }

    private func containsConnector(where matches: (_ name: String, _ options: [String]) -> Bool) -> Bool {
        // The options of a job are not among the children of its form.
        let options: [Expression] = self.forms.flatMap { form -> [Expression] in
            if case .defineJob(let job) = form.kind { job.options.map(\.value) } else { [] }
        }
        return (self.forms + options).contains { form in
            form.containsAny { expression in
                switch expression.kind {
                case .connector(let name, _, let options): matches(name, options.map(\.name))
                case .constant(let value): value.containsConnector(where: matches)
                default: false
                }
            }
        }
    }
}

extension Constant {
    fileprivate func containsConnector(where matches: (_ name: String, _ options: [String]) -> Bool) -> Bool {
        guard case .connector(let call) = self else { return false }
        return matches(call.name, call.options.map(\.name))
            || (call.arguments + call.options.map(\.value)).contains { $0.containsConnector(where: matches) }
    }
}
