@testable import MarbleRaft

extension ScenarioPhrase {
    /// What happens to nodes, disks and the network.
    static let steps: [ScenarioPhrase] = elections + network + disks + snapshots

    private static let elections = [
        ScenarioPhrase("node {node} is elected") { stage, words in
            stage.elect(words.number())
        },
        ScenarioPhrase("node {nodes} times out") { stage, words in
            for id in words.numbers() {
                if stage.cluster[id].core.role == .leader { return "node \(id) leads" }
                stage.cluster.timeOut(id)
            }
            return nil
        },
        ScenarioPhrase("{number} seconds pass") { stage, words in
            stage.pass(milliseconds: words.number() * 1000)
            return nil
        },
        ScenarioPhrase("a heartbeat interval passes") { stage, _ in
            stage.pass(milliseconds: 100)
            return nil
        },
        ScenarioPhrase("node {new} joins") { stage, words in
            for id in words.numbers() { stage.cluster.join(id) }
            return nil
        },
        ScenarioPhrase("node {node} is asked for a read") { stage, words in
            stage.lastRead = stage.cluster.read(words.number())
            return nil
        },
    ]

    private static let network = [
        ScenarioPhrase("node {nodes} is cut off") { stage, words in
            for id in words.numbers() { stage.cluster.isolate(id) }
            return nil
        },
        ScenarioPhrase("node {nodes} is cut off from node {nodes}") { stage, words in
            let (one, other) = (words.numbers(0), words.numbers(1))
            stage.cluster.cut.formUnion(stage.links(from: one, to: other))
            stage.cluster.cut.formUnion(stage.links(from: other, to: one))
            return nil
        },
        ScenarioPhrase("the link from node {nodes} to node {nodes} is cut") { stage, words in
            stage.cluster.cut.formUnion(stage.links(from: words.numbers(0), to: words.numbers(1)))
            return nil
        },
        ScenarioPhrase("node {nodes} is back") { stage, words in
            stage.cluster.cut.subtract(stage.links(from: words.numbers(), to: nil))
            stage.cluster.cut.subtract(stage.links(from: nil, to: words.numbers()))
            return nil
        },
        ScenarioPhrase("all links work") { stage, _ in
            stage.cluster.heal()
            return nil
        },
        ScenarioPhrase("node {node} finds its connection to node {node} broken") { stage, words in
            let node = stage.cluster[words.number(0)]
            node.core.peerUnreachable(words.number(1))
            stage.cluster.drain(node)
            return nil
        },
        ScenarioPhrase("all messages arrive twice") { stage, _ in
            stage.everythingArrivesTwice = true
            return nil
        },
        ScenarioPhrase("all messages wait") { stage, _ in
            stage.slowLinks = stage.links(from: nil, to: nil)
            return nil
        },
        ScenarioPhrase("messages from node {nodes} wait") { stage, words in
            stage.slowLinks.formUnion(stage.links(from: words.numbers(), to: nil))
            return nil
        },
        ScenarioPhrase("messages to node {nodes} wait") { stage, words in
            stage.slowLinks.formUnion(stage.links(from: nil, to: words.numbers()))
            return nil
        },
        ScenarioPhrase("messages from node {nodes} to node {nodes} wait") { stage, words in
            stage.slowLinks.formUnion(stage.links(from: words.numbers(0), to: words.numbers(1)))
            return nil
        },
        ScenarioPhrase("entries from node {nodes} wait") { stage, words in
            stage.slowEntryLinks.formUnion(stage.links(from: words.numbers(), to: nil))
            return nil
        },
        ScenarioPhrase("entries from node {nodes} to node {nodes} wait") { stage, words in
            stage.slowEntryLinks.formUnion(
                stage.links(from: words.numbers(0), to: words.numbers(1)))
            return nil
        },
        ScenarioPhrase("the waiting messages arrive") { stage, _ in
            stage.end(stage.links(from: nil, to: nil))
            return nil
        },
        ScenarioPhrase("the waiting messages are lost") { stage, _ in
            stage.waiting = []
            stage.end(stage.links(from: nil, to: nil))
            return nil
        },
        ScenarioPhrase("the waiting messages from node {nodes} to node {nodes} arrive") {
            stage, words in
            stage.end(stage.links(from: words.numbers(0), to: words.numbers(1)))
            return nil
        },
        ScenarioPhrase("one waiting message from node {node} to node {node} arrives") {
            stage, words in
            let waiting = stage.positions(from: words.number(0), to: words.number(1))
            guard let first = waiting.first else { return "none waits" }
            stage.cluster.deliver(stage.waiting.remove(at: first))
            return nil
        },
        ScenarioPhrase("the last waiting message from node {node} to node {node} arrives") {
            stage, words in
            let waiting = stage.positions(from: words.number(0), to: words.number(1))
            guard let last = waiting.last else { return "none waits" }
            stage.cluster.deliver(stage.waiting.remove(at: last))
            return nil
        },
    ]

    private static let disks = [
        ScenarioPhrase("node {nodes} starts with the terms {terms}") { stage, words in
            for id in words.numbers() {
                stage.start(id, in: words.numbers(1).last ?? 0, terms: words.numbers(1))
            }
            return nil
        },
        ScenarioPhrase("node {nodes} starts in term {number} with the terms {terms}") {
            stage, words in
            for id in words.numbers() {
                stage.start(id, in: words.number(1), terms: words.numbers(2))
            }
            return nil
        },
        ScenarioPhrase("the disk of node {nodes} stands still") { stage, words in
            stage.stuckDisks.formUnion(words.numbers())
            return nil
        },
        ScenarioPhrase("the disk of node {nodes} goes on") { stage, words in
            stage.stuckDisks.subtract(words.numbers())
            return nil
        },
        ScenarioPhrase("the disk of node {node} writes once") { stage, words in
            stage.cluster.completeWrite(stage.cluster[words.number()])
            return nil
        },
        ScenarioPhrase("the disk of node {nodes} is full") { stage, words in
            for id in words.numbers() {
                stage.cluster[id].core.setImpaired(true, now: stage.cluster.now)
                stage.cluster.drain(stage.cluster[id])
            }
            return nil
        },
        ScenarioPhrase("node {nodes} crashes") { stage, words in
            for id in words.numbers() { stage.cluster.crash(id) }
            return nil
        },
        ScenarioPhrase("node {nodes} restarts") { stage, words in
            for id in words.numbers() {
                if stage.cluster[id].isUp { stage.cluster.crash(id) }
                stage.stuckDisks.remove(id)
                stage.cluster.restart(id)
            }
            return nil
        },
        ScenarioPhrase("node {node} loses its disk") { stage, words in
            stage.cluster.wipe(words.number())
            return nil
        },
    ]

    private static let snapshots = [
        ScenarioPhrase("node {nodes} compacts its log") { stage, words in
            for id in words.numbers() { stage.cluster.compact(id) }
            return nil
        },
        ScenarioPhrase("node {nodes} compacts its log but for {number} entries") { stage, words in
            for id in words.numbers() {
                stage.cluster.compact(id, retaining: words.number(1))
            }
            return nil
        },
        ScenarioPhrase("node {node} takes long to install snapshots") { stage, words in
            stage.slowInstalls.insert(words.number())
            return nil
        },
        ScenarioPhrase("node {node} fails to install snapshots") { stage, words in
            stage.failingInstalls.insert(words.number())
            return nil
        },
        ScenarioPhrase("node {node} installs snapshots again") { stage, words in
            stage.slowInstalls.remove(words.number())
            stage.failingInstalls.remove(words.number())
            return nil
        },
    ]

    /// What a node is asked to do, and may refuse: "node 1 refuses to take the write a: reason".
    static let orders = [
        ScenarioPhrase("node {node} takes the writes {writes}") { stage, words in
            stage.take(words.writes(1), at: words.number())
        },
        ScenarioPhrase("node {node} hands over to node {node}") { stage, words in
            let node = stage.cluster[words.number(0)]
            let rejection = node.core.transferLeadership(
                to: words.number(1), now: stage.cluster.now)
            stage.cluster.drain(node)
            return rejection?.description
        },
        ScenarioPhrase("node {node} adds voters {nodes}") { stage, words in
            stage.changeMembers(words.number()) { members in
                members.learners.removeAll { words.numbers(1).contains($0) }
                members.voters += words.numbers(1)
            }
        },
        ScenarioPhrase("node {node} adds learners {nodes}") { stage, words in
            stage.changeMembers(words.number()) { $0.learners += words.numbers(1) }
        },
        ScenarioPhrase("node {node} adds witnesses {nodes}") { stage, words in
            stage.changeMembers(words.number()) { members in
                members.learners += words.numbers(1)
                members.witnesses += words.numbers(1)
            }
        },
        ScenarioPhrase("node {node} promotes learners {nodes}") { stage, words in
            stage.changeMembers(words.number()) { members in
                members.learners.removeAll { words.numbers(1).contains($0) }
                members.voters += words.numbers(1)
            }
        },
        ScenarioPhrase("node {node} demotes voters {nodes}") { stage, words in
            stage.changeMembers(words.number()) { members in
                members.voters.removeAll { words.numbers(1).contains($0) }
                members.learners += words.numbers(1)
            }
        },
        ScenarioPhrase("node {node} removes node {nodes}") { stage, words in
            stage.changeMembers(words.number()) { members in
                members.voters.removeAll { words.numbers(1).contains($0) }
                members.learners.removeAll { words.numbers(1).contains($0) }
            }
        },
        ScenarioPhrase("node {node} replaces node {nodes} by node {nodes}") { stage, words in
            stage.changeMembers(words.number()) { members in
                members.voters.removeAll { words.numbers(1).contains($0) }
                members.witnesses.removeAll { words.numbers(1).contains($0) }
                members.learners.removeAll { words.numbers(2).contains($0) }
                members.voters += words.numbers(2)
            }
        },
    ]
}
