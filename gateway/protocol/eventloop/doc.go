// Package eventloop serves many sockets with one event loop for each processor.
//
// A loop works in rounds. It reads some ready sockets, runs their tasks, and then writes what the tasks have
// produced. So the same code runs many times in a row, and stays in the processor's caches.
//
//	poll ──► receive ──► resume tasks ──► send ──► resume tasks
//
// A [Task] is a coroutine, so it runs ordinary sequential code. While it runs, its loop waits. Before a task blocks, it
// must call [Task.Detach]. A new goroutine then takes over the loop, and the task continues like any goroutine. If a
// task blocks without that, its [Group] detaches it after 10 to 20 ms.
//
// A socket.TCP leaves the runtime's poller when it joins a loop, and returns to it when it next waits outside the loop.
// Other sockets stay registered with the runtime.
package eventloop
