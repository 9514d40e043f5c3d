// A service that announces itself, and drains before it stops after SIGTERM. See docs/guides/aspnet.md.

using Microsoft.AspNetCore.Http.Extensions;
using Microsoft.AspNetCore.HttpOverrides;
using Microsoft.AspNetCore.SignalR;
using Microsoft.Extensions.Diagnostics.HealthChecks;

var builder = WebApplication.CreateBuilder(new WebApplicationOptions { Args = args, ContentRootPath = AppContext.BaseDirectory });
builder.Services.AddHostedService<Grapevine.Announcement>();
builder.Services.AddSignalR();
// To try health reports, create the file that the setting DownFile names.
builder.Services.AddHealthChecks().AddCheck("file", () =>
    File.Exists(builder.Configuration["DownFile"]) ? HealthCheckResult.Unhealthy() : HealthCheckResult.Healthy());

var app = builder.Build();
app.UseForwardedHeaders(new ForwardedHeadersOptions { ForwardedHeaders = ForwardedHeaders.All });
app.MapHub<EchoHub>("/hub");
app.MapGet("/url", (HttpRequest request) => request.GetDisplayUrl() + "\n");
app.MapGet("/{**rest}", (HttpRequest request) => $"hello from dotnet: {request.Path}\n");
app.Run();

internal sealed class EchoHub : Hub
{
    public string Echo(string text) => text;
}
