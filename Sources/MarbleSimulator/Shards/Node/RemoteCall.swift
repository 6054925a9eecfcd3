internal import MarbleRaft

/// A request to another node. The request or the reply may be lost, and a request may be served after its caller has given up.
enum RemoteCall<Answer> {
    /// - Parameters:
    ///   - serve: runs on the other node, and replies at most once.
    ///   - completion: runs once in the caller, unless that ends; with nil after the timeout.
    static func make(
        from caller: ShardProcess, to node: RaftNodeID, timeout: VirtualNanoseconds,
        extraDelay: VirtualNanoseconds = 0,
        serve: @escaping (ShardProcess, _ reply: @escaping (Answer?) -> Void) -> Void,
        completion: @escaping (Answer?) -> Void
    ) {
        let world = caller.world
        var pending: ((Answer?) -> Void)? = completion
        world.after(timeout, in: caller) { pending.take()?(nil) }
        world.send(from: caller, to: node, extraDelay: extraDelay) { server in
            serve(server) { answer in
                world.send(from: server, to: caller.id) { receiver in
                    if receiver === caller { pending.take()?(answer) }
                }
            }
        }
    }
}
