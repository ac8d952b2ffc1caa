// The client of listener_cases.py, with async-nats.
use async_nats::jetstream::{self, stream::Config, Context, ErrorCode};
use async_nats::jetstream::context::{GetStreamErrorKind, PublishErrorKind};
use async_nats::jetstream::message::PublishMessage;
use async_nats::{ConnectOptions, Event};
use futures_util::TryStreamExt;
use std::{env, error::Error, time::Duration};

const STREAM: &str = "TELEMETRY";
const SUBJECT: &str = "telemetry.pump";
const PATIENCE: Duration = Duration::from_secs(60);

async fn is_duplicate(js: &Context, payload: &'static str, id: &str) -> Result<bool, Box<dyn Error>> {
    let message = PublishMessage::build().payload(payload.into()).message_id(id).expected_stream(STREAM);
    Ok(js.send_publish(SUBJECT, message).await?.await?.duplicate)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let (sender, mut events) = tokio::sync::mpsc::unbounded_channel();
    let mut options = ConnectOptions::new().connection_timeout(PATIENCE).event_callback(move |event| {
        let _ = sender.send(event);
        async {}
    });
    if let Ok(token) = env::var("NATS_TOKEN") {
        options = options.token(token).add_root_certificates(env::var("NATS_CA")?.into());
    }
    let client = options.connect(env::var("NATS_URL")?).await?;
    let mut js = jetstream::new(client.clone());
    js.set_timeout(PATIENCE);

    let config = Config { name: STREAM.into(), subjects: vec!["telemetry.>".into()], ..Default::default() };
    assert_eq!(js.query_account().await?.streams, 1);
    js.create_stream(config.clone()).await?;
    js.update_stream(config.clone()).await?;
    assert_eq!(js.get_or_create_stream(config).await?.info().await?.config.name, STREAM);
    assert_eq!(js.stream_names().try_collect::<Vec<_>>().await?, [STREAM]);
    assert_eq!(js.streams().try_collect::<Vec<_>>().await?.len(), 1);
    let missing = js.get_stream("OTHER").await.err().map(|error| error.kind());
    assert!(matches!(missing, Some(GetStreamErrorKind::JetStream(e)) if e.error_code() == ErrorCode::STREAM_NOT_FOUND));

    assert!(!is_duplicate(&js, "first", "1").await? && is_duplicate(&js, "first", "1").await?);
    let wrong = PublishMessage::build().payload("wrong".into()).expected_stream("OTHER");
    let refusal = js.send_publish(SUBJECT, wrong).await?.await.err().map(|error| error.kind());
    assert_eq!(refusal, Some(PublishErrorKind::Other));
    let mut pending = Vec::new();
    for _ in 0..100 {
        pending.push(js.publish(SUBJECT, "many".into()).await?);
    }
    for one in pending {
        one.await?;
    }
    client.publish(SUBJECT, "plain".into()).await?;
    // This library's flush only empties its buffer. A later confirmation covers the plain message.
    assert!(is_duplicate(&js, "first", "1").await?);

    println!("ready");
    tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await??;
    while events.recv().await.ok_or("no disconnect")? != Event::Disconnected {}
    while events.recv().await.ok_or("no reconnect")? != Event::Connected {}
    assert!(is_duplicate(&js, "first", "1").await? && !is_duplicate(&js, "second", "2").await?);
    Ok(())
}
