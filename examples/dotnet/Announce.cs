// Keeps an ASP.NET Core service announced to a Grapevine agent. It needs no packages. In Program.cs:
//
//     builder.Services.AddHostedService<Grapevine.Announcement>();
//
// The section Pragmatic:Agent:Announce has the fields of the instance. Without it, nothing is announced.
// These settings, usually environment variables, say how the agent is reached:
//
//     AGENT_ADDR       unix:///path/agent.sock, http://host:port or https://host:port
//     ANNOUNCE_TOKEN   the token, if the agent requires one
//     AGENT_CA_FILE    the private CA of an https agent's --admin-cert, in PEM
//     AGENT_CERT_FILE  a client certificate in PEM, whose key is in AGENT_KEY_FILE

#nullable enable

using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.AspNetCore.Hosting.Server.Features;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Grapevine;

/// <summary>
/// Announces the service once Kestrel listens and the health checks pass, and drains it before Kestrel stops. If the agent
/// rejects the first announcement, or withdraws the instance without allowing a retry, the application stops with
/// exit code 1.
/// </summary>
public sealed class Announcement(
    IConfiguration configuration,
    IServer server,
    IHostApplicationLifetime lifetime,
    ILogger<Announcement> log,
    HealthCheckService? health = null) : IHostedLifecycleService, IDisposable
{
    private const string Section = "Pragmatic:Agent:Announce";
    private static readonly TimeSpan Silence = TimeSpan.FromSeconds(30); // a live agent sends something every 10 s
    private static readonly TimeSpan DrainTimeout = TimeSpan.FromSeconds(5);

    private readonly HttpClient agent = NewClient(configuration);
    private readonly CancellationTokenSource stop = new();
    private Task running = Task.CompletedTask;
    private volatile string? lease;
    private volatile string status = "healthy";
    private volatile bool mayBeKnown; // an agent may have the instance, also while there is no lease
    private volatile bool draining;
    private bool wasAccepted;

    private sealed class RefusedException(string message) : Exception(message);

    Task IHostedLifecycleService.StartingAsync(CancellationToken cancel) => Task.CompletedTask;

    Task IHostedService.StartAsync(CancellationToken cancel) => Task.CompletedTask;

    async Task IHostedLifecycleService.StartedAsync(CancellationToken cancel)
    {
        if (ToJson(configuration.GetSection(Section)) is not JsonObject instance)
        {
            log.LogInformation("The service is not announced, because there is no section {Section}", Section);
            return;
        }
        instance["address"] ??= ListenAddress();
        // The start time lets the agent recognize a delayed request of this process.
        instance["startedAt"] = DateTime.UtcNow.ToString("O");
        var heartbeat = ParseHeartbeat((string?)instance["heartbeat"] ?? "10s");
        instance["heartbeat"] = $"{(long)heartbeat.TotalMilliseconds}ms";
        running = RunAsync(instance, heartbeat);
    }

    async Task IHostedLifecycleService.StoppingAsync(CancellationToken cancel)
    {
        draining = true; // in case the agent restarts now
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancel);
        limit.CancelAfter(DrainTimeout + TimeSpan.FromSeconds(1));
        while (mayBeKnown && !await TryDrainAsync(limit))
        {
            if (!await PauseAsync(TimeSpan.FromSeconds(0.1), limit.Token))
            {
                log.LogWarning("The service stops without a confirmed drain");
                return;
            }
        }
    }

    Task IHostedService.StopAsync(CancellationToken cancel) => Task.CompletedTask;

    async Task IHostedLifecycleService.StoppedAsync(CancellationToken cancel)
    {
        await stop.CancelAsync(); // closes the connection, which withdraws the instance
        await running;
    }

    void IDisposable.Dispose()
    {
        stop.Cancel();
        agent.Dispose();
    }

    private async Task RunAsync(JsonObject instance, TimeSpan heartbeat)
    {
        // Gateways use unhealthy instances if too few are healthy, so one that is warming up must stay unknown.
        status = await CheckHealthAsync(heartbeat);
        if (status == "unhealthy")
        {
            log.LogInformation("The service will be announced when its health checks pass");
        }
        while (status == "unhealthy" && await PauseAsync(TimeSpan.FromSeconds(1), stop.Token))
        {
            status = await CheckHealthAsync(heartbeat);
        }
        if (status != "unhealthy" && !draining)
        {
            await Task.WhenAll(KeepAnnouncedAsync(instance), ReportHealthAsync(heartbeat));
        }
    }

    private async Task KeepAnnouncedAsync(JsonObject instance)
    {
        var seconds = 0.1;
        do
        {
            try
            {
                await HoldLeaseAsync(instance);
            }
            catch (RefusedException refused)
            {
                log.LogError("The announcement has ended: {Reason}", refused.Message);
                mayBeKnown = false;
                if (!draining)
                {
                    Environment.ExitCode = 1;
                    lifetime.StopApplication();
                }
                return;
            }
            catch (Exception error)
            {
                Warn("The announcement will be tried again", error);
            }
            seconds = lease is null ? Math.Min(2 * seconds, 3) : 0.1;
            lease = null;
        }
        while (await PauseAsync(TimeSpan.FromSeconds(seconds * (1 + Random.Shared.NextDouble()) / 2), stop.Token));
    }

    private async Task HoldLeaseAsync(JsonObject instance)
    {
        using var silence = CancellationTokenSource.CreateLinkedTokenSource(stop.Token);
        silence.CancelAfter(Silence);
        using var response = await AnnounceAsync(instance, silence.Token);
        if (!response.IsSuccessStatusCode)
        {
            var problem = await response.Content.ReadAsStringAsync(silence.Token);
            var isRefused = (int)response.StatusCode is >= 400 and < 500 and not 429;
            if (isRefused)
            {
                mayBeKnown = false;
            }
            var isFinal = isRefused && !wasAccepted; // what was allowed once may be allowed again
            throw isFinal ? new RefusedException(problem) : new HttpRequestException(problem);
        }
        using var events = new StreamReader(await response.Content.ReadAsStreamAsync(silence.Token));
        while (await events.ReadLineAsync(silence.Token) is { } line)
        {
            silence.CancelAfter(Silence);
            var message = JsonNode.Parse(line) ?? throw new JsonException("an event is null");
            var kind = (string?)message["event"];
            switch (kind)
            {
                case "alive":
                    continue;
                case "accepted":
                    instance["instanceId"] = (string?)message["instanceId"]; // the same one after a restart of the agent
                    lease = (string?)message["lease"];
                    wasAccepted = true;
                    break;
                case "withdrawn" when (bool?)message["retry"] == true:
                    log.LogWarning("{Event}", line);
                    return;
                case "superseded" or "withdrawn":
                    throw new RefusedException($"{kind}: {message["reason"]}");
            }
            log.Log(kind == "conflict" ? LogLevel.Warning : LogLevel.Information, "{Event}", line);
        }
    }

    private async Task<HttpResponseMessage> AnnounceAsync(JsonObject instance, CancellationToken cancel)
    {
        instance["status"] = draining ? "draining" : status;
        using var request = new HttpRequestMessage(HttpMethod.Post, "/v1/announce") { Content = Body(instance) };
        var wasKnown = mayBeKnown;
        mayBeKnown = true;
        try
        {
            return await agent.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, cancel);
        }
        catch (HttpRequestException error) when (error.HttpRequestError == HttpRequestError.ConnectionError)
        {
            mayBeKnown = wasKnown;
            throw;
        }
    }

    private async Task<bool> TryDrainAsync(CancellationTokenSource limit)
    {
        var cancel = limit.Token;
        if (lease is not { } held)
        {
            return false;
        }
        try
        {
            var path = $"/v1/announce/{held}/drain?timeout={(long)DrainTimeout.TotalMilliseconds}ms";
            using var response = await agent.PostAsync(path, null, cancel);
            var answer = await response.EnsureSuccessStatusCode().Content.ReadAsStringAsync(cancel);
            var stragglers = JsonNode.Parse(answer)?["stragglers"] as JsonArray ?? new JsonArray();
            foreach (var straggler in stragglers)
            {
                if ((bool?)straggler?["busy"] == true) // a write is unanswered
                {
                    limit.CancelAfter(DrainTimeout + TimeSpan.FromSeconds(1));
                    return false;
                }
            }
            var hasStragglers = stragglers.Count > 0;
            log.Log(hasStragglers ? LogLevel.Warning : LogLevel.Information, "Drained: {Answer}", answer);
            return true;
        }
        catch (Exception error)
        {
            Warn("The drain has failed", error);
            return false;
        }
    }

    private async Task ReportHealthAsync(TimeSpan heartbeat)
    {
        while (health is not null && !stop.IsCancellationRequested)
        {
            var next = PauseAsync(heartbeat, stop.Token);
            status = await CheckHealthAsync(heartbeat);
            if (!draining && lease is { } held)
            {
                await SendStatusAsync(held);
            }
            await next;
        }
    }

    private async Task SendStatusAsync(string held)
    {
        try
        {
            using var body = Body(new JsonObject { ["status"] = status });
            using var response = await agent.PatchAsync($"/v1/announce/{held}", body, stop.Token);
            response.EnsureSuccessStatusCode();
        }
        catch (Exception error)
        {
            Warn("The health was not reported", error);
        }
    }

    private async Task<string> CheckHealthAsync(TimeSpan timeout)
    {
        if (health is null)
        {
            return "healthy";
        }
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(stop.Token);
        limit.CancelAfter(timeout);
        try
        {
            var report = await health.CheckHealthAsync(limit.Token).WaitAsync(limit.Token);
            return report.Status.ToString().ToLowerInvariant();
        }
        catch (Exception error)
        {
            Warn("The health checks have not finished", error);
            return "unhealthy";
        }
    }

    private void Warn(string what, Exception error)
    {
        if (!stop.IsCancellationRequested)
        {
            log.LogWarning("{What}: {Reason}", what, error.GetBaseException().Message);
        }
    }

    private string ListenAddress()
    {
        var address = server.Features.Get<IServerAddressesFeature>()?.Addresses.FirstOrDefault();
        if (!Uri.TryCreate(address, UriKind.Absolute, out var url) || url.Host is "0.0.0.0" or "[::]" or "unix")
        {
            throw new InvalidOperationException($"Gateways can't connect to {address}: set {Section}:Address");
        }
        return address;
    }

    // Settings are all text, and a list has the keys 0, 1 and so on. Unknown fields are passed on, so that the agent
    // rejects a misspelled RequireAuth.
    private static JsonNode? ToJson(IConfigurationSection section)
    {
        var children = section.GetChildren().ToList();
        var name = section.Key.ToLowerInvariant();
        if (children.Count == 0)
        {
            return name switch
            {
                "requireauth" or "allowanonymous" or "unready" => section.Get<bool>(),
                "weight" => section.Get<int>(),
                _ => (JsonNode?)section.Value,
            };
        }
        if (children[0].Key == "0" && name != "labels")
        {
            return new JsonArray(children.Select(ToJson).ToArray());
        }
        var fields = new JsonObject(new JsonNodeOptions { PropertyNameCaseInsensitive = true });
        foreach (var child in children)
        {
            if (name == "labels")
            {
                fields[child.Key] = child.Value;
            }
            else if (!IsOmitted(child))
            {
                fields[JsonNamingPolicy.CamelCase.ConvertName(child.Key)] = ToJson(child);
            }
        }
        return fields;
    }

    // null, "", [] and {} mean that a field is not set. An empty RequireAuth may come from a missing variable, and must
    // not open the route.
    private static bool IsOmitted(IConfigurationSection field)
    {
        var isEmpty = string.IsNullOrEmpty(field.Value) && !field.GetChildren().Any();
        return isEmpty && !field.Key.Equals("RequireAuth", StringComparison.OrdinalIgnoreCase);
    }

    private static TimeSpan ParseHeartbeat(string text)
    {
        var parts = Regex.Match(text, "^([0-9]+)(ms|s|m)$").Groups;
        return parts[2].Value switch
        {
            "ms" => TimeSpan.FromMilliseconds(int.Parse(parts[1].Value)),
            "s" => TimeSpan.FromSeconds(int.Parse(parts[1].Value)),
            "m" => TimeSpan.FromMinutes(int.Parse(parts[1].Value)),
            _ when text.Contains(':') => TimeSpan.Parse(text, CultureInfo.InvariantCulture),
            _ => throw new FormatException($"{Section}:Heartbeat is {text}: write it as 500ms, 10s, 1m or 00:00:10"),
        };
    }

    private static HttpClient NewClient(IConfiguration configuration)
    {
        var address = configuration["AGENT_ADDR"] ?? "unix:///run/grapevine/agent.sock";
        var handler = new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false, MaxResponseDrainSize = 0 };
        if (address.StartsWith("unix://", StringComparison.Ordinal))
        {
            var socket = new UnixDomainSocketEndPoint(address["unix://".Length..]);
            handler.ConnectCallback = (_, cancel) => ConnectAsync(socket, cancel);
            address = "http://agent";
        }
        if (configuration["AGENT_CA_FILE"] is { Length: > 0 } authorities)
        {
            var policy = new X509ChainPolicy { TrustMode = X509ChainTrustMode.CustomRootTrust, RevocationMode = X509RevocationMode.NoCheck };
            policy.CustomTrustStore.ImportFromPemFile(authorities);
            handler.SslOptions.CertificateChainPolicy = policy;
        }
        if (configuration["AGENT_CERT_FILE"] is { Length: > 0 } certificate)
        {
            handler.SslOptions.ClientCertificates = [X509Certificate2.CreateFromPemFile(certificate, configuration["AGENT_KEY_FILE"])];
        }
        var client = new HttpClient(handler) { BaseAddress = new Uri(address), Timeout = Silence };
        if (configuration["ANNOUNCE_TOKEN"] is { Length: > 0 } token)
        {
            client.DefaultRequestHeaders.Authorization = new("Bearer", token.Trim());
        }
        return client;
    }

    private static async ValueTask<Stream> ConnectAsync(EndPoint to, CancellationToken cancel)
    {
        var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            await socket.ConnectAsync(to, cancel);
            return new NetworkStream(socket, ownsSocket: true);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    private static StringContent Body(JsonObject value) => new(value.ToJsonString(), Encoding.UTF8, "application/json");

    // Returns false if the pause was cancelled.
    private static async Task<bool> PauseAsync(TimeSpan time, CancellationToken cancel)
    {
        await Task.Delay(time, cancel).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return !cancel.IsCancellationRequested;
    }
}
