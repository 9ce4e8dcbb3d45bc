"""Find cycles in directed graphs, without recursion."""

from collections.abc import Hashable, Iterable, Mapping


def cyclic_components[Vertex: Hashable](
    graph: Mapping[Vertex, Iterable[Vertex]],
) -> list[list[Vertex]]:
    """Return the strongly connected components that contain a cycle (Tarjan's algorithm).

    *graph* maps each node to its successors. A single node is included only if it is its own
    successor.
    """
    components: list[list[Vertex]] = []
    index: dict[Vertex, int] = {}
    lowlink: dict[Vertex, int] = {}
    """For nodes not yet in a component: the lowest index in `stack` that they can reach."""
    stack: list[Vertex] = []

    for start in graph:
        path = [] if start in index else [(start, iter(graph[start]))]
        while path:
            node, successors = path[-1]
            if node not in index:
                index[node] = lowlink[node] = len(stack)
                stack.append(node)

            for successor in successors:
                if successor not in index:
                    path.append((successor, iter(graph.get(successor, ()))))
                    break
                lowlink[node] = min(lowlink[node], lowlink.get(successor, lowlink[node]))
            else:
                path.pop()
                if lowlink[node] < index[node]:
                    lowlink[path[-1][0]] = min(lowlink[path[-1][0]], lowlink[node])
                    continue

                # The node is the root of a component, which consists of it and the nodes above it
                # on the stack.
                component = stack[index[node] :]
                del stack[index[node] :]
                for member in component:
                    del lowlink[member]
                if len(component) > 1 or node in graph.get(node, ()):
                    components.append(component)

    return components


def shortest_loop[Vertex: Hashable](
    graph: Mapping[Vertex, Iterable[Vertex]], component: list[Vertex]
) -> list[Vertex]:
    """Return a shortest cycle through the first node of *component*, starting there."""
    start = component[0]
    members = set(component)
    came_from: dict[Vertex, Vertex] = {}
    queue = [start]
    for node in queue:
        for successor in graph[node]:
            if successor in members and successor not in came_from:
                came_from[successor] = node
                queue.append(successor)
        if start in came_from:
            break
    loop = [came_from[start]]
    while loop[-1] != start:
        loop.append(came_from[loop[-1]])
    return loop[::-1]
