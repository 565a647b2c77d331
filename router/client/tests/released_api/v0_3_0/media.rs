//! The items of `client::media` in 0.3.0. Generated: see `main.rs`.

async fn call_publisher_keyframe_requested(this: &client::media::Publisher) {
    let _: () = crate::send(client::media::Publisher::keyframe_requested(this)).await;
}
